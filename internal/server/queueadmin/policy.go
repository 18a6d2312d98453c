package queueadmin

import (
	"context"
	"errors"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// FollowPolicy applies changes of client.queue_full to existing sessions until ctx
// ends. The session that blocks an organisation is the one that never reconnects,
// so the choice to drop cannot wait for its next CONNECT.
func (s *Service) FollowPolicy(ctx context.Context) {
	changed := make(chan auth.OrgID)
	var watch sync.WaitGroup
	defer watch.Wait()
	watch.Go(func() { s.watchLimits(ctx, changed) })
	due := map[auth.OrgID]bool{}
	var away engine.Outage
	for {
		select {
		case org, ok := <-changed:
			if !ok {
				return
			}
			due[org] = true
		case <-away.Retry():
		}
		if err := s.applyDue(ctx, due); away.Note(err) && ctx.Err() == nil {
			s.Log.Warn("cannot apply client.queue_full to existing sessions", "err", err)
		}
	}
}

// everyOrg stands for all organisations that have queues.
const everyOrg auth.OrgID = ""

// watchLimits sends the organisations whose limits may have changed, and closes changed when ctx ends.
func (s *Service) watchLimits(ctx context.Context, changed chan<- auth.OrgID) {
	defer close(changed)
	for ctx.Err() == nil {
		changes := s.Verifier.Changes(ctx)
		changed <- everyOrg // the configuration may have changed, or a change was missed
		for change, err := range changes {
			if err == nil && change.Limits {
				changed <- change.Org
			}
		}
	}
}

// applyDue applies the policy of each organisation in due, and leaves those whose engine is away.
func (s *Service) applyDue(ctx context.Context, due map[auth.OrgID]bool) (failed error) {
	if due[everyOrg] {
		// QueueOrgs silently leaves out engines that are away; Stats does not.
		if _, failed = s.Engine.Stats(ctx, auth.Principal{}); failed == nil {
			delete(due, everyOrg)
			for _, org := range s.Engine.QueueOrgs() {
				due[org] = true
			}
		}
	}
	for org := range due {
		if org == everyOrg {
			continue
		}
		err := s.applyPolicy(ctx, org)
		if !engine.Away(err) {
			delete(due, org)
		}
		failed = errors.Join(failed, errs.While("organisation "+string(org), err))
	}
	return failed
}

func (s *Service) applyPolicy(ctx context.Context, org auth.OrgID) error {
	drops := map[string]bool{} // by group of limits
	if err := s.Engine.EachQueue(ctx, org, func(q engine.Queue) { drops[q.Session.Owner.LimitGroup()] = false }); err != nil {
		return err
	}
	ofOrg, err := s.OrgLimits.Limits(ctx, org, "")
	if err != nil {
		return err
	}
	for group := range drops {
		limits, err := s.OrgLimits.Limits(ctx, org, group)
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
