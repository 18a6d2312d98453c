package verify

import (
	"context"
	"iter"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

var _ auth.Verifier = (*Service)(nil)

// Changes implements auth.Verifier.
func (r *Service) Changes(ctx context.Context) iter.Seq2[auth.Change, error] {
	return r.core.Changes(ctx)
}

// Limits implements auth.Verifier.
func (r *Service) Limits(ctx context.Context, org auth.OrgID, typ string) (quota.Limits, error) {
	return r.limits.Limits(ctx, org, typ)
}
