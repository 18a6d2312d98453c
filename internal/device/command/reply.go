package command

import (
	"context"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Guard returns a broker.Guard that stores replies and serves requests about jobs before they are
// acknowledged, and passes all other guarded messages to next.
func (s *Service) Guard(next broker.Guard) broker.Guard { return jobGuard{s, guard{s, next}} }

type guard struct {
	*Service
	next broker.Guard
}

// Check implements broker.Guard. A reply that answers nothing is ignored and not refused, because
// a refusal would disconnect a client of MQTT 3.1.1, which would then send it again.
func (g guard) Check(ctx context.Context, m *engine.Message) error {
	_, isReply, err := g.recognise(ctx, m)
	if err != nil || isReply {
		return outage.Wrap(err)
	}
	return g.next.Check(ctx, m)
}

// Admit implements broker.Guard.
func (g guard) Admit(ctx context.Context, m *engine.Message) (handed func(), err error) {
	match, isReply, err := g.recognise(ctx, m)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	if !isReply {
		return g.next.Admit(ctx, m)
	}
	if err := g.storeReply(iam.ForOrg(ctx, m.Org), match, m); err != nil {
		return nil, outage.Wrap(err)
	}
	return func() {}, nil
}

// recognise reports whether a guarded message is a reply, and what its topic says.
func (s *Service) recognise(ctx context.Context, m *engine.Message) (match mapping.Match, isReply bool, err error) {
	kind := m.From.Kind
	if kind != auth.Device && kind != auth.Gateway && kind != auth.User && kind != auth.External {
		return match, false, nil
	}
	table, err := s.cfg.Access.Topics(ctx, m.Org)
	if err != nil {
		return match, false, err
	}
	match, isReply = matchReply(table, m.Topic)
	if !isReply || kind == auth.Device || kind == auth.Gateway {
		return match, isReply, nil
	}
	// A template must not exempt the users of a home from that home's checks.
	ctx = iam.ForOrg(ctx, m.Org)
	err = s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		org, err := records.ReadOrg(ctx, tx, m.Org)
		if err != nil {
			return err
		}
		isUser, err := records.ActsAsUser(ctx, tx, m.From)
		isReply = isUser && org.Profile == records.ProfilePlain
		return err
	})
	return match, isReply, err
}
