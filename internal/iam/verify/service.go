// Package verify authenticates clients and builds their grants. It also explains to an
// owner why a client is allowed or refused.
package verify

import (
	"sync"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/users"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core         *iam.Core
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
	logins       *loginservice.Service
	byRules      *refusals.Connects // connects refused by network rules and policies
	renewals     *certificates.Renewals
	uses         *credentials.Uses // token uses that are not stored yet

	decoyErr    error
	decoyOnce   sync.Once // guards decoyErr and decoySealed
	decoySealed []byte
	passing     passes // of bridges and browsers, to connect to this server
}

// New returns a Service that works on the store of c.
func New(
	c *iam.Core,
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
	logins *loginservice.Service,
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
		logins:       logins,
		byRules:      byRules,
		renewals:     renewals,
		uses:         uses,
	}
}
