package embedded

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Inspect implements engine.Store.
func (e *Engine) Inspect(ctx context.Context, id engine.SessionID) (engine.SessionInfo, error) {
	var info engine.SessionInfo
	var s *session
	var subs []*sub
	var first, last engine.Offset
	err := e.inOrg(ctx, id.PartitionID(), func(_ *loop, o *org) error {
		s = o.sessions[id]
		if s == nil {
			return errs.E(errs.NotFound, "the client has no session")
		}
		info = engine.SessionInfo{Queue: s.describe(), Persistent: s.persistent, Expiry: s.expiry, Part: s.partState()}
		subs = slices.Collect(s.subs.all)
		first, last = s.cursor.low, s.cursor.next-1
		return nil
	})
	if err != nil {
		return engine.SessionInfo{}, err
	}
	for _, one := range subs {
		info.Subscriptions = append(info.Subscriptions, one.subscription())
	}
	if info.Queue.Messages == 0 {
		return info, nil
	}
	info.First, info.Oldest, err = s.oldest(ctx, first, last)
	return info, err
}

// oldest finds the first message between two offsets, and when it was published. It reads the disk, so it is not for the loop.
func (s *session) oldest(ctx context.Context, from, upto engine.Offset) (offset engine.Offset, at time.Time, err error) {
	done, err := s.o.e.read()
	if err != nil {
		return 0, at, err
	}
	defer done()
	snapshot := s.o.e.db.NewSnapshot()
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	w, err := s.walk(ctx, snapshot, from, upto)
	if err != nil {
		return 0, at, err
	}
	defer func() { err = errors.Join(err, w.close()) }()
	for w.next() {
		if w.entry.released || !s.stillQueued(w) {
			continue
		}
		m, err := s.o.open(ctx, snapshot, &w.entry)
		if err != nil {
			return 0, at, err
		}
		return w.offset, fromMillis(m.Received), nil
	}
	return 0, at, nil
}

// stillQueued reports whether the entry that a walk is at has been neither acknowledged nor dropped.
func (s *session) stillQueued(w *walk) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := stored{recent: recent{offset: w.offset, meta: w.entry.meta}}
	return !s.cuts.has(w.offset) && len(s.there([]stored{entry})) > 0
}

// Subscribers implements engine.Store. It reads the immutable lists that publishers read, so it needs no lock.
func (e *Engine) Subscribers(_ context.Context, id engine.PartitionID, name topic.Name) iter.Seq2[*engine.Subscriber, error] {
	return func(yield func(*engine.Subscriber, error) bool) {
		o, err := e.org(id)
		if err != nil {
			yield(nil, err)
			return
		}
		var audiences []audience
		o.tree.Match(name, func(in interest) { audiences = append(audiences, in.audience()) })
		for _, a := range audiences {
			for _, one := range a.subs {
				if !yield(one.describe(name), nil) {
					return
				}
			}
			for _, g := range a.groups {
				for _, m := range g.describe(name) {
					if !yield(m, nil) {
						return
					}
				}
			}
		}
	}
}

// mayReceive reports whether the session's rights allow a topic, whoever sends on it.
func (s *session) mayReceive(name topic.Name) bool {
	return s.recipient.Load().permits(auth.Principal{}, name) == allowed
}

func (s *sub) describe(name topic.Name) *engine.Subscriber {
	of := s.s
	noRoom := of.count.Load() >= of.most.Load() || of.bytes.Load() >= of.mostBytes.Load()
	return &engine.Subscriber{
		Session:      of.id,
		Subscription: s.subscription(),
		Connected:    of.holder.Load() != nil,
		Full:         of.persistent && s.qos > 0 && noRoom && !of.dropOldest.Load() && of.mayReceive(name),
		EndWhenFull:  of.endWhenFull.Load(),
	}
}

func (g *group) describe(name topic.Name) []*engine.Subscriber {
	var all []*engine.Subscriber
	ready := 0
	for _, m := range *g.members.Load() {
		one := m.describe(name)
		if one.Connected && !one.Full && m.s.mayReceive(name) {
			ready++
		}
		all = append(all, one)
	}
	for _, one := range all {
		one.Members, one.Ready = len(all), ready
	}
	return all
}
