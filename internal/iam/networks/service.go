// Package networks keeps the network rules and connection policies that say from where,
// and with which credential, clients may connect.
package networks

import (
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/core"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core     *core.Core
	refusals *refusals.Service
	access   *access.Guard

	gates core.OrgCache[gate]
}

// New returns a Service that works on the store of c.
func New(c *core.Core, refusals *refusals.Service, access *access.Guard) *Service {
	r := &Service{core: c, refusals: refusals, access: access}
	c.OnChange(r.forget)
	return r
}

// forget drops the cached rows that e made stale.
func (r *Service) forget(e core.Effect) {
	if e.Gates {
		r.gates.Clear()
	}
}
