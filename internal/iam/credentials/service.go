// Package credentials rotates and expires tokens, records their last use, and keeps the
// issuers whose signed tokens an organisation trusts.
package credentials

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/tokens"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core         *iam.Core
	tokens       *tokens.Maker
	access       *access.Guard
	applications *applications.Service
	devices      *devices.Service
	uses         *Uses // token uses that are not stored yet

	issuers   iam.OrgCache[[]*CachedIssuer]
	refreshes refreshes
	rehashes  rehashes
}

// New returns a Service that works on the store of c.
func New(
	c *iam.Core,
	tokens *tokens.Maker,
	access *access.Guard,
	applications *applications.Service,
	devices *devices.Service,
	uses *Uses,
) *Service {
	r := &Service{
		core:         c,
		tokens:       tokens,
		access:       access,
		applications: applications,
		devices:      devices,
		uses:         uses,
	}
	c.OnChange(r.forget)
	return r
}
