package remoteengine

import (
	"context"
	"errors"
	"iter"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// explainUnknown replaces the error for a method that an earlier release does not have.
func explainUnknown(err error) error {
	if errors.Is(err, rpc.ErrUnknownMethod) {
		return errs.E(errs.Unavailable, "the organisation's message store runs an older release that cannot do this; finish the upgrade")
	}
	return err
}

// Inspect implements engine.Inspector.
func (e *Engine) Inspect(ctx context.Context, id engine.SessionID) (engine.SessionInfo, error) {
	info, err := call(ctx, e, callInspect, id.Owner.Org, id)
	return info, explainUnknown(err)
}

// Subscribers implements engine.Inspector.
func (e *Engine) Subscribers(ctx context.Context, org auth.OrgID, name topic.Name) iter.Seq2[*engine.Subscriber, error] {
	return func(yield func(*engine.Subscriber, error) bool) {
		for one, err := range stream(ctx, e, callSubscribers, org, name) {
			if !yield(one, explainUnknown(err)) {
				return
			}
		}
	}
}

func (s *server) handleInspector() {
	method(s, callInspect, func(ctx context.Context, r request[engine.SessionID]) (engine.SessionInfo, error) {
		return s.engine.Inspect(ctx, r.Arg)
	})
	items(s, callSubscribers, func(ctx context.Context, r request[topic.Name], send func(engine.Subscriber) error) error {
		for one, err := range s.engine.Subscribers(ctx, r.Org, r.Arg) {
			if err != nil {
				return err
			}
			if err := send(*one); err != nil {
				return err
			}
		}
		return nil
	})
}
