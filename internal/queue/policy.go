package queue

import (
	"context"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/engine"
	"github.com/keepmq/keepmq/internal/quota"
)

// FollowPolicy applies changes of client.queue_full to existing sessions until ctx
// ends. The session that blocks an organisation is the one that never reconnects,
// so the choice to drop cannot wait for its next CONNECT.
func (s *Service) FollowPolicy(ctx context.Context) {
	apply := func(org auth.OrgID) {
		if err := s.applyPolicy(ctx, org); err != nil && ctx.Err() == nil {
			s.Log.Warn("cannot apply client.queue_full to existing sessions", "org", org, "err", err)
		}
	}
	for ctx.Err() == nil {
		changes := s.Registry.Changes(ctx)
		for _, org := range s.Engine.QueueOrgs() { // the configuration may have changed, or a change was missed
			apply(org)
		}
		for change, err := range changes {
			if err == nil && change.Limits {
				apply(change.Org)
			}
		}
	}
}

func (s *Service) applyPolicy(ctx context.Context, org auth.OrgID) error {
	drops := map[string]bool{} // by group of limits
	if err := s.Engine.EachQueue(ctx, org, func(q engine.Queue) { drops[q.Session.Owner.LimitGroup()] = false }); err != nil {
		return err
	}
	ofOrg, err := s.Registry.Limits(ctx, org, "")
	if err != nil {
		return err
	}
	for group := range drops {
		limits, err := s.Registry.Limits(ctx, org, group)
		if err != nil {
			return err
		}
		limits = limits.Under(ofOrg.Over(s.Limits))
		drops[group] = limits.Get(quota.ClientQueueFull) == quota.DropOldest
	}
	return s.Engine.SetDropOldest(ctx, org, func(q engine.Queue) bool {
		if drop, known := drops[q.Session.Owner.LimitGroup()]; known && q.Session.Owner.Kind != auth.System {
			return drop
		}
		return q.DropOldest
	})
}
