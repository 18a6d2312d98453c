// Package networks keeps the network rules and connection policies that say from where,
// and with which credential, clients may connect.
package networks

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core     *iam.Core
	refusals *refusals.Service
	access   *access.Guard

	gates iam.OrgCache[gate]
}

// New returns a Service that works on the store of c.
func New(c *iam.Core, refusals *refusals.Service, access *access.Guard) *Service {
	r := &Service{core: c, refusals: refusals, access: access}
	c.OnChange(r.forget)
	return r
}

// forget drops the cached rows that e made stale.
func (r *Service) forget(e iam.Effect) {
	if e.Gates {
		r.gates.Clear()
	}
}
