// Package certificates issues, lists and revokes device certificates, and detects copied
// keys. A ca.Issuer does the signing.
package certificates

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core        *iam.Core
	refusals    *refusals.Service
	access      *access.Guard
	devices     *devices.Service
	credentials *credentials.Service
	renewals    *Renewals
}

// New returns a Service that works on the store of c.
func New(
	c *iam.Core,
	refusals *refusals.Service,
	access *access.Guard,
	devices *devices.Service,
	credentials *credentials.Service,
	renewals *Renewals,
) *Service {
	return &Service{core: c, refusals: refusals, access: access, devices: devices, credentials: credentials, renewals: renewals}
}
