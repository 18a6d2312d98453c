// Package enrolment makes enrolment tokens, for one device or a batch, and exchanges them
// for certificates.
package enrolment

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core         *iam.Core
	tokens       *tokens.Maker
	refusals     *refusals.Service
	access       *access.Guard
	devices      *devices.Service
	certificates *certificates.Service
}

// New returns a Service that works on the store of c.
func New(
	c *iam.Core,
	tokens *tokens.Maker,
	refusals *refusals.Service,
	access *access.Guard,
	devices *devices.Service,
	certificates *certificates.Service,
) *Service {
	return &Service{
		core:         c,
		tokens:       tokens,
		refusals:     refusals,
		access:       access,
		devices:      devices,
		certificates: certificates,
	}
}
