// Package verify authenticates clients and builds their grants. It also explains to an
// owner why a client is allowed or refused.
package verify

import (
	"sync"

	"github.com/keepmq/keepmq/internal/registry/access"
	"github.com/keepmq/keepmq/internal/registry/authorities"
	"github.com/keepmq/keepmq/internal/registry/certificates"
	"github.com/keepmq/keepmq/internal/registry/core"
	"github.com/keepmq/keepmq/internal/registry/credentials"
	"github.com/keepmq/keepmq/internal/registry/devices"
	"github.com/keepmq/keepmq/internal/registry/enrolment"
	"github.com/keepmq/keepmq/internal/registry/hostnames"
	"github.com/keepmq/keepmq/internal/registry/limits"
	"github.com/keepmq/keepmq/internal/registry/networks"
	"github.com/keepmq/keepmq/internal/registry/oauth"
	"github.com/keepmq/keepmq/internal/registry/orgs"
	"github.com/keepmq/keepmq/internal/registry/people"
	"github.com/keepmq/keepmq/internal/registry/refusals"
	"github.com/keepmq/keepmq/internal/registry/tokens"
	"github.com/keepmq/keepmq/internal/registry/users"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core         *core.Core
	tokens       *tokens.Maker
	refusals     *refusals.Service
	access       *access.Guard
	limits       *limits.Service
	networks     *networks.Service
	orgs         *orgs.Service
	devices      *devices.Service
	credentials  *credentials.Service
	users        *users.Service
	certificates *certificates.Service
	enrolment    *enrolment.Service
	authorities  *authorities.Service
	hostnames    *hostnames.Service
	people       *people.Service
	oauth        *oauth.Service
	byRules      *refusals.Connects // connects refused by network rules and policies
	renewals     *certificates.Renewals
	uses         *credentials.Uses // token uses that are not stored yet

	decoyErr    error
	decoyOnce   sync.Once // guards decoyErr and decoySealed
	decoySealed []byte
	passing     passes // of bridges and browsers, to connect to this server
	rules       ruleCache
}

// New returns a Service that works on the store of c.
func New(
	c *core.Core,
	tokens *tokens.Maker,
	refusals *refusals.Service,
	access *access.Guard,
	limits *limits.Service,
	networks *networks.Service,
	orgs *orgs.Service,
	devices *devices.Service,
	credentials *credentials.Service,
	users *users.Service,
	certificates *certificates.Service,
	enrolment *enrolment.Service,
	authorities *authorities.Service,
	hostnames *hostnames.Service,
	people *people.Service,
	oauth *oauth.Service,
	byRules *refusals.Connects,
	renewals *certificates.Renewals,
	uses *credentials.Uses,
) *Service {
	return &Service{
		core:         c,
		tokens:       tokens,
		refusals:     refusals,
		access:       access,
		limits:       limits,
		networks:     networks,
		orgs:         orgs,
		devices:      devices,
		credentials:  credentials,
		users:        users,
		certificates: certificates,
		enrolment:    enrolment,
		authorities:  authorities,
		hostnames:    hostnames,
		people:       people,
		oauth:        oauth,
		byRules:      byRules,
		renewals:     renewals,
		uses:         uses,
	}
}
