// Package limits stores the limits of organisations and device types, and counts API
// requests against them.
package limits

import (
	"context"
	"sync"

	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core       *iam.Core
	access     *access.Guard
	base       quota.Limits // the installation's limits
	configured quota.Limits // those of base that were given

	// HistoryBytes returns how much history an organisation has. Set it before the first request, unless there is no history.
	HistoryBytes func(context.Context, auth.OrgID) (int64, error)

	counts   sync.Map // auth.OrgID to its deviceCount
	cached   limitCache
	requests ratelimit.Limiter[requestKey] // to the APIs
}

// New returns a Service that works on the store of c.
func New(c *iam.Core, access *access.Guard, configured quota.Limits) *Service {
	r := &Service{core: c, access: access, base: configured.Over(quota.Defaults()), configured: configured}
	c.OnChange(r.forget)
	return r
}

// forget drops the cached rows that e made stale.
func (r *Service) forget(e iam.Effect) {
	if e.Everyone || e.Limits != nil {
		r.cached.clear()
	}
}
