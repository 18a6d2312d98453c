package queueadmin

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// recheckAfter is when a change is applied once more, for the clients that were connecting with the limits of before.
const recheckAfter = 5 * time.Second

// FollowPolicy applies changes of client.queue_full and client.session_expiry to existing sessions until
// ctx ends. The session that blocks an organisation is the one that never reconnects,
// so a change cannot wait for its next CONNECT.
func (s *Service) FollowPolicy(ctx context.Context) {
	changed := make(chan auth.OrgID)
	var watch sync.WaitGroup
	defer watch.Wait()
	watching := ctx // ctx is assigned below, while the goroutine runs
	watch.Go(func() { s.watchLimits(watching, changed) })
	due := map[auth.OrgID]bool{}
	recent := map[auth.OrgID]bool{}
	var recheck <-chan time.Time
	ctx, loop := health.StartLoop(ctx, health.LoopOptions{})
	defer loop.Stop()
	var away engine.Outage
	for {
		select {
		case org, ok := <-changed:
			if !ok {
				return
			}
			due[org] = true
			if org != everyOrg {
				recent[org], recheck = true, time.After(recheckAfter)
			}
		case <-recheck:
			maps.Copy(due, recent)
			clear(recent)
		case <-away.Retry():
		}
		err := loop.Round(func() error { return s.applyDue(ctx, due) })
		if away.Note(err) && ctx.Err() == nil {
			s.Log.Warn("cannot apply changed limits to existing sessions", "err", err)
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

// applyPolicy brings an organisation's sessions under its present limits.
func (s *Service) applyPolicy(ctx context.Context, org auth.OrgID) error {
	rules := engine.SessionRules{Groups: map[string]engine.SessionRule{}, Owners: map[string]engine.SessionRule{}}
	err := s.Engine.EachQueue(ctx, org, func(q engine.Queue) { rules.Groups[q.Session.Owner.LimitGroup()] = engine.SessionRule{} })
	if err != nil || len(rules.Groups) == 0 {
		return err
	}
	for group := range rules.Groups {
		set, err := s.groupLimits(ctx, org, group)
		if err != nil {
			return err
		}
		rules.Groups[group] = s.ruleOf(set)
	}
	exceptions, err := s.OrgLimits.Exceptions(ctx, org)
	if err != nil {
		return err
	}
	for _, client := range exceptions {
		set, err := s.groupLimits(ctx, org, client.Principal.LimitGroup())
		if err != nil {
			return err
		}
		set.Own = client.Own()
		rules.Owners[client.Principal.String()] = s.ruleOf(set)
	}
	return s.Engine.ApplyRules(ctx, org, rules)
}

// groupLimits returns what is set for an organisation and for one of its groups of limits, which may be "".
func (s *Service) groupLimits(ctx context.Context, org auth.OrgID, group string) (set limits.Limits, err error) {
	set.Org, err = s.OrgLimits.Limits(ctx, org, "")
	if err != nil || group == "" {
		return set, err
	}
	set.Type, err = s.OrgLimits.Limits(ctx, org, group)
	return set, err
}

func (s *Service) ruleOf(set limits.Limits) engine.SessionRule {
	holds := set.Effective(s.Limits.Over(quota.Defaults()))
	policy := holds.Get(quota.ClientQueueFull)
	rule := engine.SessionRule{DropOldest: policy == quota.DropOldest, EndWhenFull: policy == quota.EndSession}
	// Only the organisation's own choice shortens a session. A start with the wrong configuration file must end none.
	chosen := set.Org.SessionExpiry() != 0 || set.Type.SessionExpiry() != 0
	if chosen && set.Own.SessionExpiry() == 0 {
		rule.MaxExpiry = holds.SessionExpiry()
	}
	return rule
}
