package partition

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// This file adds partitions while clients stay connected.
//
// # The idea
//
// It is make-before-break. Homes stay where they are, so takeovers, wills and counts of connections notice nothing, and
// only topics move. A topic has one partition at a time, so a subscription in a partition that does not have the topic yet is
// harmless. The nodes therefore subscribe there before the pause, while messages flow. A publisher gets its new part after the
// pause, with its next message. No session is claimed in between.
//
// # Invariants
//
//  1. Once a partition has refused a topic, it refuses all later messages on it. A session routes by a new layout only when
//     all its publications are answered, and sends the refused ones first (adopt, republish). So each topic keeps its order.
//  2. Nothing is copied or marked until the lease on the earlier layout has ended (Engine.move). So if a node finds its layout
//     unchanged after a call, the call came before all that. Otherwise a change of subscriptions is repeated (underOneLayout),
//     and a read gets the marks before it takes an entry (loadMarks).
//  3. The pause copies the subscriptions of each persistent session, unless its latest holder has reported that they are in
//     place (reportSubscribed). That holder knows the announcement, so its later subscriptions are in place too. No queue misses anything.
//  4. A clean session ends unless it has subscribed in a partition before that partition got its topics (extendSubscriptions).
//
// By 3 and 4, the wait for the nodes needs no list of them, and may end too early. That loses connections, but no stored message.
//
// # An example
//
// Two partitions become four, and topic t moves from 1 to 3. S subscribes to t, and P publishes on it.
//
//	control   announces Next = 4, and waits until no node reports that it is preparing
//	S         joins partition 3, subscribes there too, and reports that to partition 1
//	P → 1     t=1 is queued for S in partition 1
//	control   pauses
//	P → 1     t=2 is refused, and postponed; t=3 waits behind it (1)
//	control   waits for the lease, moves t's retained message, marks S's queues, and ends the pause
//	P → 3     joins, and sends t=2 and t=3
//	S         fetches t=2, finds the new layout, loads the marks, and so takes t=1 first (2)

// quietLeases is the number of lease periods in which no node may have been preparing before the pause begins.
// It must be above one, so that the leases from before the announcement have ended by then.
const quietLeases = 3

// grow brings an organisation to the count that a layout announces, and returns the layout that it has then.
func (e *Engine) grow(ctx context.Context, org auth.OrgID, announced engine.Layout) (engine.Layout, error) {
	announce := func(partition int) error {
		_, err := e.SetLayout(ctx, engine.PartitionOf(org, partition), announced)
		return err
	}
	if err := each(announced.All()&^engine.Only(0), announce); err != nil {
		return announced, err
	}
	// Commit point: nodes learn of it from partition 0, and then use the added partitions.
	if err := announce(0); err != nil {
		return announced, err
	}
	e.layouts.Delete(org)
	e.watcherOf(org).updateAll(ctx, announced)
	if err := e.awaitPrepared(ctx, org); err != nil {
		return announced, err
	}
	next := announced
	next.Version, next.Count, next.Next, next.Paused = nextVersion(announced), announced.Next, 0, true
	err := e.change(ctx, org, next)
	next.Paused = false
	return next, err
}

// awaitPrepared waits for as long as other processes report that they are preparing.
// It counts rounds and not time, because nobody can report while a leader does not answer.
func (e *Engine) awaitPrepared(ctx context.Context, org auth.OrgID) error {
	var reports uint64
	for quiet := time.Duration(0); quiet < quietLeases*e.lease; quiet += growthPoll {
		if !sleep.For(ctx, growthPoll) {
			return ctx.Err()
		}
		loads, err := e.Loads(ctx)
		if err != nil {
			return err
		}
		for _, load := range loads {
			if load.Org == org && load.Partition == 0 && load.Preparing != reports {
				reports, quiet = load.Preparing, 0
			}
		}
	}
	return nil
}

// canGrow reports whether the session's layout is of the kind that can change under it.
func (s *session) canGrow() bool { return s.claim.Part.HomesVersion != 0 }

// outlives reports whether a call has failed only because the layout is growing, and so is to be repeated.
func (s *session) outlives(err error) bool {
	return s.canGrow() && errors.Is(err, engine.ErrLayout) && !errors.Is(err, engine.ErrLost)
}

func isNewer(layout, than engine.Layout) bool {
	return layout.Version > than.Version || layout.Version == than.Version && layout.Next > than.Next
}

// retry repeats a call during a pause or an election, for as long as the session lasts.
func (s *session) retry(ctx context.Context, call func() error) error {
	for !s.over.Load() {
		if !s.watcher.paused.Load() { // otherwise the watcher asks for all sessions
			if err := call(); !engine.Away(err) {
				return err
			}
		}
		if !sleep.For(ctx, growthPoll) {
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost != nil {
		return s.lost
	}
	return engine.ErrLost
}

// The callers of the methods below have the session's turn.

// currentLayout waits out a pause, and returns the layout in effect. If the lease has ended, it asks the partition with the number near.
func (s *session) currentLayout(ctx context.Context, near int) (engine.Layout, error) {
	layout := s.layout
	if !s.canGrow() {
		return layout, nil
	}
	err := s.retry(ctx, func() (err error) {
		layout, err = s.watcher.engine.layoutNear(ctx, s.watcher.org, func(engine.Layout) int { return near })
		return err
	})
	return layout, err
}

// follow brings the session to the current layout.
func (s *session) follow(ctx context.Context, near int) error {
	layout, err := s.currentLayout(ctx, near)
	if err != nil {
		return err
	}
	return s.adopt(ctx, layout)
}

// adopt brings the session to a layout that is not paused, if that is newer than its own. After an error, the session is lost.
func (s *session) adopt(ctx context.Context, layout engine.Layout) error {
	if !isNewer(layout, s.layout) {
		return nil
	}
	if layout.HomesVersion != s.layout.HomesVersion {
		return s.giveUp(ctx, errLeftBehind)
	}
	if layout.Version != s.layout.Version {
		s.unanswered.Wait() // invariant 1
		s.staleMarks = s.persistent
		for i := range s.subs {
			s.subs[i].in &= layout.Matching(s.subs[i].Filter) // the others were pruned
		}
	}
	s.mu.Lock()
	s.layout = layout
	s.mu.Unlock()
	err := s.extendSubscriptions(ctx)
	if err != nil && !s.outlives(err) { // otherwise it is tried again under the next layout
		return s.giveUp(ctx, err)
	}
	return nil
}

var errLeftBehind = errs.Wrap(errs.Unavailable, errors.Join(engine.ErrLayout, engine.ErrLost), "the organisation's partitions have changed; connect again")

// extendSubscriptions adds the session's subscriptions to the partitions that need them under its layout.
func (s *session) extendSubscriptions(ctx context.Context) error {
	missing := map[int][]engine.Subscription{}
	var needed, sources engine.PartitionSet
	late := false // whether some of those partitions already have their topics
	for _, sub := range s.subs {
		late = late || s.layout.Matching(sub.Filter)&^sub.in != 0
		lacking := s.layout.Subscribed(sub.Filter) &^ sub.in
		needed |= lacking
		for partition := range lacking.Each {
			missing[partition] = append(missing[partition], sub.Subscription)
			sources |= sub.in
		}
	}
	switch {
	case needed == 0:
		return nil
	case late && !s.persistent:
		return errLeftBehind // invariant 4
	case late:
		defer s.claim.Sink.Wake() // the new parts may have messages
	}
	err := s.beforePause(ctx, func() error {
		if err := s.join(ctx, needed); err != nil {
			return err
		}
		return each(needed, func(partition int) error {
			_, err := s.partIn(partition).Subscribe(ctx, missing[partition])
			return err
		})
	})
	if err != nil {
		return err
	}
	for i := range s.subs {
		s.subs[i].in = s.layout.Subscribed(s.subs[i].Filter)
	}
	s.reportSubscribed(ctx, sources)
	return nil
}

// reportSubscribed tells some parts that the coming pause need not copy their subscriptions.
func (s *session) reportSubscribed(ctx context.Context, parts engine.PartitionSet) {
	if !s.persistent || s.layout.Next == 0 {
		return
	}
	// A part that does not get the report copies them.
	_ = each(parts, func(partition int) error {
		report := engine.PartChange{ID: s.claim.ID.In(partition), Term: s.claim.Part.Term, SubscribedFor: s.layout.Next}
		return s.below.ChangePart(ctx, report)
	})
}

// beforePause makes a call, and returns engine.ErrLayout unless the call ended while the session's layout was in effect.
func (s *session) beforePause(ctx context.Context, call func() error) error {
	if err := call(); err != nil {
		return err
	}
	layout, err := s.currentLayout(ctx, s.home)
	if err != nil {
		return err
	}
	return layout.Check(s.layout.Version)
}

// underOneLayout repeats a call until no change of layout has overlapped it.
func (s *session) underOneLayout(ctx context.Context, call func() error) error {
	for {
		if err := s.follow(ctx, s.home); err != nil {
			return err
		}
		if err := s.beforePause(ctx, call); !s.outlives(err) {
			return err
		}
		if !sleep.For(ctx, pausePoll) {
			return ctx.Err()
		}
	}
}

// loadMarks tells the cursors where their queues ended under earlier layouts, unless they know.
func (s *session) loadMarks(ctx context.Context) error {
	if !s.staleMarks {
		return nil
	}
	held := s.partitions()
	err := each(held, func(partition int) error {
		var state engine.PartState
		err := s.retry(ctx, func() (err error) {
			state, err = s.below.PartState(ctx, s.claim.ID.In(partition))
			return err
		})
		if err != nil {
			return err
		}
		if state.Members&^held != 0 { // the node has missed a whole layout
			return errLeftBehind
		}
		p := s.partIn(partition)
		p.marks, p.mayHaveMore = state.Marks, true
		p.resends, p.lastRetained = 0, 0 // those entries have the rank of their mark now
		return nil
	})
	if err != nil {
		return s.giveUp(ctx, err)
	}
	s.staleMarks = false
	return nil
}
