// Package oauth is the OAuth server: registered applications, the authorization code and
// device flows, and access tokens.
package oauth

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core     *iam.Core
	refusals *refusals.Service
	access   *access.Guard
	people   *people.Service
	uses     *credentials.Uses // token uses that are not stored yet

	signs   signings
	waiting *requests
}

// New returns a Service that works on the store of c.
func New(
	c *iam.Core,
	refusals *refusals.Service,
	access *access.Guard,
	people *people.Service,
	uses *credentials.Uses,
) *Service {
	return &Service{
		core:     c,
		refusals: refusals,
		access:   access,
		people:   people,
		uses:     uses,
		waiting:  newRequests(),
	}
}
