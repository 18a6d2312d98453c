package embedded

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An org is all of one organisation, or of one of its partitions. Nothing in it points to another organisation.
type org struct {
	e  *Engine
	id engine.PartitionID

	*tenant
	name        auth.OrgID // of the organisation
	partition   int
	layout      atomic.Pointer[engine.Layout]
	meter       meter
	endingCount atomic.Int64
	preparing   atomic.Uint64 // see engine.Load
	publishing  sync.RWMutex  // read-locked from the check of a message's topic until the loop has the message

	tree      topic.Tree[interest]
	sealer    atomic.Pointer[Sealer]
	drops     atomic.Int64 // how often all of it was dropped
	importing atomic.Bool  // nothing may be claimed or kept
	totals

	restrictions atomic.Uint64 // how often restricted rights were set for a session; see publication.recheckRights

	// Of the loop.
	sessions map[engine.SessionID]*session
	numbered map[uint64]*session         // persistent ones
	owners   map[auth.Principal]*session // the first of a list
	groups   map[groupKey]*group
	wills    map[engine.SessionID]will
	endings  map[uint64]ending // by session
	unsaved  map[uint64]int64  // by session; see MarkUnsaved
	dirty    bool              // what it retains is to be counted with the batch
	charge   int               // its place in the charges of the batch being built, if it has one

	// Of the loop; see org_trim.go.
	checkedIn  uint64 // the last batch in which its limits were looked at
	trimPaused bool
	trimMissed bool // a batch has ended during the pause

	longestFirm   longestQueue            // of the loop; see refusal.go
	expiredQueues map[uint64]*quota.Event // of the loop, by session; see countExpired
	endedMembers  map[uint64]*quota.Event // of the loop, by session; see startDiscardCount

	stranded map[groupKey]map[uint64]struct{} // of the loop; see noteStranded

	line     line // guarded by loop.mu
	retained overlay
	gates    sync.Map // *session → *gate
}

// An interest is who subscribed to one filter. It does not change: see addSub.
type interest struct {
	one  *sub      // the only subscription, as most are
	many *audience // nil if there is only one
}

// An audience is several subscriptions to one filter, or shared ones.
type audience struct {
	subs   []*sub
	groups []*group
}

func newOrg(e *Engine, id engine.PartitionID) *org {
	o := &org{
		e: e, id: id, tenant: new(tenant),
		endings:  map[uint64]ending{},
		sessions: map[engine.SessionID]*session{},
		numbered: map[uint64]*session{},
		owners:   map[auth.Principal]*session{},
		groups:   map[groupKey]*group{},
		unsaved:  map[uint64]int64{},
		wills:    map[engine.SessionID]will{},
		retained: overlay{pending: map[string]*publication{}, slots: map[string]*slot{}, allSizes: &e.retainedSizes},
	}
	o.expiredQueues = map[uint64]*quota.Event{}
	o.endedMembers = map[uint64]*quota.Event{}
	o.stranded = map[groupKey]map[uint64]struct{}{}
	o.name, o.partition = id.Split()
	o.layout.Store(new(engine.Layout))
	o.limits.Store(&e.defaults)
	return o
}

// seal returns the organisation's sealer.
func (o *org) seal(ctx context.Context) (Sealer, error) {
	if s := o.sealer.Load(); s != nil {
		return *s, nil
	}
	s, err := o.e.sealer(ctx, o.name)
	if err != nil {
		return nil, fmt.Errorf("key of organisation %s: %w", o.name, err)
	}
	o.sealer.Store(&s)
	return s, nil
}

// addSub puts a subscription into effect, in place of old if that is not nil.
// It is called by the loop only.
func (o *org) addSub(s *sub, old *sub) {
	o.tree.Update(s.filter, func(in interest, ok bool) (interest, bool) {
		switch {
		case !ok || in.one != nil && old != nil:
			return interest{one: s}, true
		case in.one != nil:
			return interest{many: &audience{subs: []*sub{in.one, s}}}, true
		}
		next := *in.many
		if old != nil {
			next.subs = replaced(next.subs, old, s)
		} else {
			// In place, if there is room: readers of the former audience do not
			// look beyond its length, and there is one latest audience only.
			next.subs = append(next.subs, s)
		}
		return interest{many: &next}, true
	})
}

// removeSub ends a subscription. It is called by the loop only.
func (o *org) removeSub(s *sub) {
	g := s.group
	if g != nil {
		members := without(*g.members.Load(), func(m *member) bool { return m.sub == s })
		g.members.Store(&members)
		if len(members) > 0 {
			return
		}
		delete(o.groups, g.key)
	}
	o.tree.Update(s.filter, func(in interest, _ bool) (interest, bool) {
		next := in.audience()
		if g != nil {
			next.groups = without(next.groups, func(h *group) bool { return h == g })
		} else {
			next.subs = without(next.subs, func(t *sub) bool { return t == s })
		}
		switch {
		case len(next.groups) > 0 || len(next.subs) > 1:
			return interest{many: &next}, true
		case len(next.subs) == 1:
			return interest{one: next.subs[0]}, true
		}
		return interest{}, false
	})
}

// audience returns the interest as an audience.
func (in interest) audience() audience {
	switch {
	case in.many != nil:
		return *in.many
	case in.one != nil:
		return audience{subs: []*sub{in.one}}
	}
	return audience{}
}

// replaced returns a copy of list with to in place of from.
func replaced[T comparable](list []T, from, to T) []T {
	next := make([]T, len(list), len(list)+1)
	copy(next, list)
	for i := range next {
		if next[i] == from {
			next[i] = to
		}
	}
	return next
}

// without returns a copy of list without what is out.
func without[T any](list []T, out func(T) bool) []T {
	next := make([]T, 0, len(list)+1)
	for _, v := range list {
		if !out(v) {
			next = append(next, v)
		}
	}
	return next
}
