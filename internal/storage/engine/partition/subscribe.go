package partition

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A share is the subscriptions of one call that concern one partition.
type share struct {
	subs    []engine.Subscription
	places  []int // of each in the call
	results []engine.Subscribed
}

// A subscription is one of the session's, and the partitions that are known to have it.
type subscription struct {
	engine.Subscription
	in engine.PartitionSet
}

// findSub returns the place in s.subs that a subscription has, or would have.
func (s *session) findSub(f topic.Filter, group string) (place int, found bool) {
	return slices.BinarySearchFunc(s.subs, f.String(), func(sub subscription, filter string) int {
		return cmp.Or(cmp.Compare(sub.Filter.String(), filter), cmp.Compare(sub.Group, group))
	})
}

// noteSubs records subscriptions that are complete under the session's layout.
func (s *session) noteSubs(subs []engine.Subscription) {
	for _, sub := range subs {
		sub.Retained = engine.RetainedNever
		place, found := s.findSub(sub.Filter, sub.Group)
		if !found {
			s.subs = slices.Insert(s.subs, place, subscription{})
		}
		s.subs[place] = subscription{sub, s.layout.Subscribed(sub.Filter)}
	}
}

// Subscribe implements engine.Session.
func (s *session) Subscribe(ctx context.Context, subs []engine.Subscription) ([]engine.Subscribed, error) {
	if err := s.lock(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()
	var first, results []engine.Subscribed
	err := s.underOneLayout(ctx, func() (err error) {
		if err := s.loadMarks(ctx); err != nil {
			return err
		}
		results, err = s.subscribe(ctx, asRepeated(subs, first))
		if first == nil {
			first = results
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for i := range results {
		results[i].Existed = first[i].Existed
	}
	s.noteSubs(subs)
	return results, nil
}

// asRepeated adjusts subs so that subscriptions which a first attempt created still get their retained messages. first may be nil.
func asRepeated(subs []engine.Subscription, first []engine.Subscribed) []engine.Subscription {
	subs = slices.Clone(subs)
	for i, result := range first {
		if !result.Existed && subs[i].Retained == engine.RetainedIfNew {
			subs[i].Retained = engine.RetainedAlways
		}
	}
	return subs
}

func (s *session) subscribe(ctx context.Context, subs []engine.Subscription) ([]engine.Subscribed, error) {
	shares := make([]share, s.layout.Partitions())
	var needed engine.PartitionSet
	for i, sub := range subs {
		matching := s.layout.Subscribed(sub.Filter)
		needed |= matching
		for partition := range matching.Each {
			shares[partition].subs = append(shares[partition].subs, sub)
			shares[partition].places = append(shares[partition].places, i)
		}
	}
	first := engine.Only(needed.First())
	if needed != first&s.partitions() { // it takes more than one step
		open := s.gate.closeFor(ctx, subs)
		defer open()
	}
	if err := s.join(ctx, needed); err != nil {
		return nil, err
	}
	subscribe := func(partition int) (err error) {
		shares[partition].results, err = s.partIn(partition).Subscribe(ctx, shares[partition].subs)
		return err
	}
	// The first partition goes alone, because it counts wildcards against the organisation's limit.
	err := each(first, subscribe)
	if err == nil {
		err = each(needed&^first, subscribe)
	}
	if err != nil {
		return nil, s.takeBack(ctx, shares, err)
	}

	results := make([]engine.Subscribed, len(subs))
	for partition, one := range shares {
		for i, r := range one.results {
			sum := &results[one.places[i]]
			sum.Existed = sum.Existed || r.Existed
			sum.Queued = sum.Queued || r.Queued
			sum.Direct += r.Direct
			if r.Last != 0 {
				sum.Last = s.raiseBarrier(s.partIn(partition), r.Last)
			}
		}
	}
	return results, nil
}

// takeBack removes the new subscriptions of a call that some partition has refused, and returns the call's error.
func (s *session) takeBack(ctx context.Context, shares []share, refusal error) error {
	if engine.InDoubt(refusal) || errors.Is(refusal, engine.ErrLost) || ctx.Err() != nil {
		return refusal
	}
	for partition, one := range shares {
		for i, r := range one.results {
			if r.Existed {
				continue
			}
			if _, err := s.partIn(partition).Unsubscribe(ctx, one.subs[i].Filter, one.subs[i].Group); err != nil {
				return s.giveUp(ctx, err)
			}
		}
	}
	return refusal
}

// giveUp marks a session as lost because its parts disagree about a subscription. The next claim repairs that.
func (s *session) giveUp(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the holder is leaving, and its Close must decide about the will
	}
	if s.over.Load() {
		return engine.ErrLost
	}
	if !errors.Is(cause, engine.ErrLost) {
		cause = errs.Wrap(errs.Unavailable, errors.Join(cause, engine.ErrClosed, engine.ErrLost), "a subscription could not be changed; connect again")
	}
	s.partIn(s.home).Lost(cause)
	return cause
}

// Unsubscribe implements engine.Session.
func (s *session) Unsubscribe(ctx context.Context, f topic.Filter, group string) (bool, error) {
	if err := s.lock(ctx); err != nil {
		return false, err
	}
	defer s.unlock()
	existed := false
	err := s.underOneLayout(ctx, func() error {
		found, err := s.unsubscribe(ctx, f, group)
		existed = existed || found
		return err
	})
	if err != nil {
		return false, err
	}
	if place, found := s.findSub(f, group); found {
		s.subs = slices.Delete(s.subs, place, place+1)
	}
	return existed, nil
}

// unsubscribe asks all parts, because a clean session keeps a subscription in the partition that its topics have left.
func (s *session) unsubscribe(ctx context.Context, f topic.Filter, group string) (bool, error) {
	if s.over.Load() {
		return false, engine.ErrLost
	}
	var existed atomic.Bool
	err := each(s.partitions(), func(partition int) error {
		here, err := s.partIn(partition).Unsubscribe(ctx, f, group)
		if here {
			existed.Store(true)
		}
		return err
	})
	if err != nil && existed.Load() {
		return false, s.giveUp(ctx, err)
	}
	return existed.Load(), err
}

// A subscriptionName tells the subscriptions of a session apart.
type subscriptionName struct {
	filter topic.Filter
	group  string
}

// distinct returns the first subscription of each name.
func distinct(subs []engine.Subscription) []engine.Subscription {
	seen := map[subscriptionName]bool{}
	return slices.DeleteFunc(subs, func(sub engine.Subscription) bool {
		name := subscriptionName{sub.Filter, sub.Group}
		repeated := seen[name]
		seen[name] = true
		return repeated
	})
}

// completeSubscriptions takes the subscriptions of each partition, and returns those of the session. A subscription that
// only some parts have was being changed during a fault. It is completed or, if there is no room, removed.
func (s *session) completeSubscriptions(ctx context.Context, byPartition [][]engine.Subscription) ([]engine.Subscription, error) {
	where := map[engine.Subscription]engine.PartitionSet{}
	for partition, subs := range byPartition {
		for _, sub := range subs {
			where[sub] |= engine.Only(partition)
		}
	}
	var all []engine.Subscription
	for _, sub := range distinct(slices.Concat(byPartition...)) {
		var err error
		if s.layout.Subscribed(sub.Filter)&^where[sub] != 0 {
			_, err = s.subscribe(ctx, []engine.Subscription{sub})
		}
		if errs.CodeOf(err) == errs.Exhausted || errors.Is(err, engine.ErrDiskFull) {
			_, err = s.unsubscribe(ctx, sub.Filter, sub.Group)
		} else {
			all = append(all, sub)
		}
		if err != nil {
			return nil, err
		}
	}
	s.noteSubs(all)
	return all, nil
}
