// Package users manages plain MQTT users and their topic rules.
package users

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core        *iam.Core
	tokens      *tokens.Maker
	access      *access.Guard
	credentials *credentials.Service
	importing   chan struct{} // a semaphore for checks of imported hashes

	// HasPendingLogin reports whether a login service has accepted a name, and that login is not stored yet. Set it before the first use.
	HasPendingLogin func(org auth.OrgID, name string) bool
}

// New returns a Service that works on the store of c.
func New(
	c *iam.Core,
	tokens *tokens.Maker,
	access *access.Guard,
	credentials *credentials.Service,
	importing chan struct{},
) *Service {
	return &Service{core: c, tokens: tokens, access: access, credentials: credentials, importing: importing}
}
