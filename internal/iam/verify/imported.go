package verify

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// verifyUser lets in a user, and makes a hash of ours from a good password of
// which there is only an imported one.
func (r *Service) verifyUser(ctx context.Context, cl records.Claim) (*auth.Grant, error) {
	g, err := r.verifyToken(ctx, cl)
	if !cl.HasToken || !errors.Is(err, refusals.ErrWrong) && !errors.Is(err, refusals.ErrNobody) {
		return g, err
	}
	if err := users.TakeImported(ctx, r.users, cl); err != nil {
		return nil, err
	}
	return r.verifyToken(ctx, cl) // of a hash that this connection has replaced, or another one meanwhile
}
