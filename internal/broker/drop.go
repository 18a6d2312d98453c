package broker

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// dropTimeout bounds one attempt to drop sessions.
const dropTimeout = 10 * time.Second

// isGone asks whether a principal has been deleted.
func (b *Broker) isGone(ctx context.Context, p auth.Principal) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	_, err := b.cfg.Verifier.Renew(ctx, auth.Ref{Principal: p})
	if code := errs.CodeOf(err); code != errs.Unavailable && code != errs.Internal {
		return code == errs.NotFound, nil
	}
	return false, err
}

// dropIfGone drops the sessions of p if it has been deleted. A retry asks again, because
// the name may have been reused.
func (b *Broker) dropIfGone(ctx context.Context, p auth.Principal) error {
	if p.Kind != auth.AnyKind && !b.owns(p.Org) {
		return nil
	}
	if gone, err := b.isGone(ctx, p); !gone {
		return err
	}
	return b.drop(p)
}

// drop removes all state of a deleted principal. Only the broker that has the engine changes the engine.
func (b *Broker) drop(p auth.Principal) error {
	if p.Kind == auth.AnyKind {
		b.cfg.LimitLog.Forget(string(p.Org))
		b.schemas.Delete(p.Org)
	}
	if !b.owns(p.Org) {
		return nil
	}
	if b.cfg.Gone != nil {
		b.cfg.Gone(p)
	}
	ctx, cancel := context.WithTimeout(b.life, dropTimeout)
	defer cancel()
	return b.forgetAll(ctx, p)
}

// forgetAll removes all state of a principal.
func (b *Broker) forgetAll(ctx context.Context, p auth.Principal) error {
	b.mu.Lock()
	for id := range b.wills {
		if p.Covers(id.Owner) {
			b.removeWill(id)
		}
	}
	b.mu.Unlock()
	return b.cfg.Engine.Drop(ctx, p)
}
