// Package members manages who holds rights in an organisation: members, teams, roles,
// service accounts and support access.
package members

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core   *iam.Core
	access *access.Guard
}

// New returns a Service that works on the store of c.
func New(c *iam.Core, access *access.Guard) *Service {
	return &Service{core: c, access: access}
}
