package embedded

import (
	"crypto/sha256"
	"slices"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A group is a shared subscription with its members.
type group struct {
	key     groupKey
	name    string
	members atomic.Pointer[[]*member] // the slice does not change
	turn    atomic.Uint32
}

// A member is one subscription of a group.
type member struct {
	*sub
	ids []uint32
}

// A groupKey identifies a group in its partition. It is stored with each queue entry that came through
// the group. The zero key stands for none.
type groupKey [16]byte

// groupKeyOf returns the key of the group that a session joins under a name and a filter.
func groupKeyOf(s *session, name, filter string) groupKey {
	owner := s.id.Owner
	if s.orgGroups {
		owner = auth.Principal{}
	}
	sum := sha256.Sum256(appendText(appendText(appendPrincipal(nil, owner), name), filter))
	return groupKey(sum[:len(groupKey{})])
}

// join puts a shared subscription into effect, in place of old if that is in the same group.
// It is called by the loop only.
func (o *org) join(s *sub, name string, old *sub) {
	key := groupKeyOf(s.s, name, s.filter.String())
	g, existed := o.groups[key]
	if !existed {
		g = &group{key: key, name: name}
		o.groups[key] = g
		g.members.Store(&[]*member{})
	}
	s.subscriber = &subscriber{s.s, g}
	s.s.noteGroup(key)
	members := without(*g.members.Load(), func(m *member) bool { return m.sub == old })
	members = append(members, &member{s, s.ids()})
	g.members.Store(&members)
	if existed {
		return
	}
	o.tree.Update(s.filter, func(in interest, _ bool) (interest, bool) {
		next := in.audience()
		next.groups = append(next.groups[:len(next.groups):len(next.groups)], g)
		return interest{many: &next}, true
	})
}

// noteGroup remembers a group that the session has joined. It may leave the group and still have its messages.
func (s *session) noteGroup(key groupKey) {
	if s.groups == nil {
		s.groups = map[groupKey]struct{}{}
	}
	s.groups[key] = struct{}{}
	if len(s.groups) < 2*s.subs.len()+formerGroups {
		return
	}
	clear(s.groups)
	s.groups[key] = struct{}{}
	for sub := range s.subs.all {
		if sub.group != nil {
			s.groups[sub.group.key] = struct{}{}
		}
	}
}

// hasLeftGroup reports whether the queue may have messages of a group that the session has left.
func (s *session) hasLeftGroup() bool {
	if s.cursor.count == 0 || len(s.groups) == 0 {
		return false
	}
	joined := 0
	for sub := range s.subs.all {
		if sub.group != nil {
			joined++
		}
	}
	return joined < len(s.groups)
}

// formerGroups is the minimum number of groups that a session remembers after it has left them.
const formerGroups = 64

// freeBelow is the number of unacknowledged messages from which a member is busy, unless its window is smaller.
// It is small, because a frozen member holds that many messages until its session ends.
const freeBelow = 10

// A standing ranks how well a member can accept a message. The lowest is chosen.
type standing byte

const (
	memberFree    standing = iota // connected, and keeping up
	memberBusy                    // connected, with many unacknowledged messages
	memberStalled                 // connected, and not reading
	memberAbsent                  // its queue has room
	memberFull                    // it will refuse the message or drop an older one
	memberEnding                  // it will end

	// memberDoubtful is added to one of the above if the member's last known rights forbid the message.
	memberDoubtful
	memberUnable = 2 * memberDoubtful
)

// choose returns the member that is to get a message, or nil. Free members take turns. If none is
// free, the best standing decides, and among connected members the shortest backlog.
func (g *group) choose(m *engine.Message, from *session) (*member, standing) {
	members := *g.members.Load()
	var best *member
	bestStanding, bestBacklog, skipped := memberUnable, int64(0), 0
	first := int(g.turn.Add(1) % uint32(max(len(members), 1)))
	for i := range members {
		one := members[(first+i)%len(members)]
		if one.noLocal && one.s == from {
			continue
		}
		standing, backlog := one.standing(m)
		if standing < bestStanding || standing == bestStanding && backlog < bestBacklog {
			best, bestStanding, bestBacklog, skipped = one, standing, backlog, i
		}
		if standing == memberFree {
			break
		}
	}
	if skipped > 0 {
		g.turn.Add(uint32(skipped)) // otherwise it would get the turns of those before it too
	}
	return best, bestStanding
}

// standing returns how well the member can take a message, and its backlog if it is connected.
func (one *member) standing(m *engine.Message) (standing, int64) {
	s, r := one.s, one.s.recipient.Load()
	var base standing
	switch r.permitsMember(one.filter, m) {
	case forbidden:
		return memberUnable, 0
	case doubtful:
		base = memberDoubtful
	}
	held, queues := s.holder.Load() != nil, one.queues(m)
	full := queues && !s.fits(m.QueuedSize())
	backlog, busyFrom := s.backlog(), int64(freeBelow)
	if r != nil && r.window > 0 {
		busyFrom = min(busyFrom, r.window)
	}
	switch {
	case !held && !queues:
		return memberUnable, 0
	case full && s.endWhenFull.Load():
		return base + memberEnding, 0
	case full:
		return base + memberFull, 0
	case !held:
		return base + memberAbsent, 0
	case r != nil && r.stalled:
		return base + memberStalled, backlog
	case backlog >= busyFrom:
		return base + memberBusy, backlog
	}
	return base + memberFree, backlog
}

// queues reports whether a message would go into the member's queue, and not straight to its holder.
func (one *member) queues(m *engine.Message) bool {
	return one.s.persistent && min(m.QoS, one.qos) > 0
}

// backlog counts the messages that a session has yet to acknowledge, as far as the engine knows of them.
func (s *session) backlog() int64 { return s.count.Load() }

// asTarget returns the member as the target of a message.
func (one *member) asTarget() target {
	t := one.target(one.ids)
	t.group = one.group
	return t
}

// hasQueue reports whether a member of a shared subscription is persistent.
func (g *group) hasQueue() bool {
	return slices.ContainsFunc(*g.members.Load(), func(one *member) bool { return one.s.persistent })
}

// pass gives a message that no member would queue to one that is connected.
func (g *group) pass(m *engine.Message, from *handle) {
	if to, _ := g.choose(m, from.session()); to != nil {
		t := to.asTarget()
		t.deliver(from, m)
	}
}
