// Package orgs creates, configures and deletes organisations.
package orgs

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core       *iam.Core
	access     *access.Guard
	orgCreated func(context.Context, auth.OrgID) // may be nil
	deletions  background.Signal
}

// New returns a Service that works on the store of c.
func New(c *iam.Core, access *access.Guard, orgCreated func(context.Context, auth.OrgID)) *Service {
	return &Service{core: c, access: access, orgCreated: orgCreated, deletions: background.NewSignal()}
}
