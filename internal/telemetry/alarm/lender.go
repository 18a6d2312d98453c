package alarm

import (
	"context"
	"math"
	"slices"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A lender is control's side of the loans to one borrower.
type lender struct {
	s    *Service
	b    *board
	next atomic.Uint64 // the board's first version that the borrower lacks; 0 before its first update

	// Guarded by the board's lock.
	lastID   uint64                      // of the rules that the borrower knows
	members  map[uint64]*devices.Matcher // of those rules, as it knows them
	recalled map[loanKey]bool            // as in loanUpdate
}

// Lend serves the Borrower at the other end of m.
func (s *Service) Lend(org auth.OrgID, m *rpc.Mux) history.Lender {
	l := &lender{s: s, b: s.board(org), recalled: map[loanKey]bool{}}
	callUpdate.Handle(m, l.update)
	callRefer.Handle(m, l.refer)
	callAddParts.Handle(m, func(ctx context.Context, channels []string) (struct{}, error) {
		return struct{}{}, s.withBoard(ctx, org, func(ctx context.Context, b *board) error { return s.addParts(ctx, b, channels) })
	})
	l.b.mu.Lock()
	defer l.b.mu.Unlock()
	l.b.lenders = append(l.b.lenders, l)
	return l
}

// Changed implements history.Lender.
func (l *lender) Changed() bool { return l.b.version.Load() >= l.next.Load() }

// Reset implements history.Lender. The borrower's state is lost, so the watches are rebuilt as after a crash.
func (l *lender) Reset() {
	if l.next.Load() != 0 {
		l.b.stale.Store(true)
		l.b.version.Add(1)
	}
}

// Close implements history.Lender.
func (l *lender) Close() {
	l.Reset()
	l.b.mu.Lock()
	defer l.b.mu.Unlock()
	l.b.lenders = slices.DeleteFunc(l.b.lenders, func(other *lender) bool { return other == l })
}

// recall voids any loan for a source. again is as in loanUpdate.Recalled. The caller holds the board's lock.
func (r *running) recall(source string, again bool) {
	for _, l := range r.board.lenders {
		if r.id <= l.lastID {
			l.recalled[loanKey{r.id, source}] = again
			r.board.version.Add(1)
		}
	}
}

func (l *lender) update(ctx context.Context, _ struct{}) (loanUpdate, error) {
	u := loanUpdate{Added: map[uint64]Rule{}, Members: map[uint64]memberChange{}}
	version := l.b.version.Load() // first, because it also rises without the lock
	err := l.s.withBoard(ctx, l.b.org, func(_ context.Context, b *board) error {
		members := map[uint64]*devices.Matcher{}
		for r := range b.all {
			u.Running = append(u.Running, r.id)
			if r.id > l.lastID {
				u.Added[r.id] = r.Rule
			}
			r.unlisted = r.unlisted || r.members != nil && r.members.Within[0].MaxLen() > l.s.maxListed
			if r.unlisted {
				u.Unlisted = append(u.Unlisted, r.id)
				continue
			}
			members[r.id] = r.members
			if known := l.members[r.id]; known != r.members {
				u.Members[r.id] = compareMembers(known, r.members)
			}
		}
		l.members = members
		u.Recalled = l.recalled
		l.lastID, l.recalled = b.lastID, map[loanKey]bool{}
		l.next.Store(version + 1)
		return nil
	})
	return u, err
}

// compareMembers returns the change between two results of Service.members. before may be nil.
func compareMembers(before, after *devices.Matcher) (c memberChange) {
	var candidates []string
	if before != nil && len(before.Within) == len(after.Within) {
		candidates = diffMembers(before, after)
	} else {
		candidates = slices.Collect(after.Within[0].All())
		if before != nil {
			candidates = slices.AppendSeq(candidates, before.Within[0].All())
		}
	}
	for _, source := range candidates {
		was, is := before != nil && before.Has(source), after.Has(source)
		if is && !was {
			c.Joined = append(c.Joined, source)
		} else if was && !is {
			c.Left = append(c.Left, source)
		}
	}
	return c
}

func (l *lender) refer(ctx context.Context, all []referral) (v verdicts, err error) {
	err = l.s.withBoard(ctx, l.b.org, func(ctx context.Context, b *board) error {
		rules := map[uint64]*running{}
		for r := range b.all {
			rules[r.id] = r
		}
		if err := l.judge(ctx, rules, all); err != nil {
			return err
		}
		v.Loans = make([]loan, len(all))
		for i, x := range all {
			r := rules[x.Key.Rule]
			if r == nil {
				v.Outdated = true
				continue
			}
			v.Loans[i] = r.lend(x.Key.Source, l.s.now().UnixMilli())
			delete(l.recalled, x.Key)
		}
		return nil
	})
	return v, err
}

// judge is Observe for referrals.
func (l *lender) judge(ctx context.Context, rules map[uint64]*running, all []referral) error {
	unwatched := map[*running][]string{}
	for _, x := range all {
		r, source := rules[x.Key.Rule], x.Key.Source
		if r == nil {
			continue
		}
		if _, void := l.recalled[x.Key]; x.Watch != nil && !void {
			r.takeBack(source, x.Watch.unpack())
		}
		if len(x.Readings) > 0 && r.watches.find(source) == nil && r.selects(source, r.members) {
			unwatched[r] = append(unwatched[r], source)
		}
	}
	loader := l.s.newLoader(l.b)
	for r, sources := range unwatched {
		if err := loader.admit(ctx, r, sources); err != nil {
			return err
		}
	}
	changes := loader.changes
	for _, x := range all {
		r := rules[x.Key.Rule]
		if r == nil {
			continue
		}
		w, found := r.watches.get(x.Key.Source)
		if x.Again {
			x.Readings = slices.DeleteFunc(x.Readings, func(seen tsdb.Reading) bool { return seen.Arrived < w.heard })
		}
		if !found || len(x.Readings) == 0 {
			continue
		}
		for i := range x.Readings {
			x.Readings[i].Unit = x.Unit
		}
		firing, since := w.firing, w.pendingSince
		changes = l.b.observe(changes, r, &w, x.Readings)
		if x.Backlog && (w.firing != firing || w.pendingSince != since) {
			r.recall(x.Key.Source, true)
		}
	}
	return l.s.apply(ctx, l.b.org, changes)
}

// takeBack replaces a watch by the borrower's copy, unless the watch itself has moved on.
func (r *running) takeBack(source string, lent watch) {
	w, found := r.watches.get(source)
	if !found || lent.heard < w.heard || lent.firing != w.firing || lent.pendingSince != w.pendingSince {
		return
	}
	lent.checkpointed = w.checkpointed
	r.watches.put(&r.Rule, source, &lent)
}

func (r *running) lend(source string, now int64) loan {
	p := r.watches.find(source)
	if p == nil && r.unlisted && !r.selects(source, r.members) {
		return loan{Deadline: math.MaxInt64}
	}
	if p == nil || r.watches.large[source] != nil || p.deadline(&r.Rule) <= now {
		return loan{}
	}
	return loan{Watch: new(*p), Deadline: p.deadline(&r.Rule)}
}
