package embedded

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A queue may hold messages that its session may no longer receive. Those that came through a group go to another
// member. The others are removed only from a queue that is at least half full, so that a rule which is wrong for a
// minute does not destroy a backlog. A barred session keeps them, because no new message needs their room.
//
// Messages that were queued only because the rights were in doubt are no backlog. They are removed as soon
// as the answer forbids them, or the client would get them when the right is back.

// purgeChunk is how many entries are opened in one step of the loop.
const purgeChunk = 128

// settleTime is how long messages wait after a change of rights before they go to another member, who may be about
// to lose the same right.
const settleTime = time.Second

// decline reports whether Read must leave an entry of a group for another member, because its holder would
// withhold it. The caller holds mu.
func (s *session) decline(r *stored) bool {
	if r.released || r.delivery.QoS == 2 && r.offset <= s.sent && !s.declined[r.offset] {
		return false // its delivery has to finish here
	}
	if !s.declined[r.offset] && s.recipient.Load().permits(r.message.From, r.message.Topic) != forbidden {
		return false
	}
	if s.declined == nil {
		s.declined = map[engine.Offset]bool{}
	}
	s.declined[r.offset] = true
	s.o.e.loop.follow(declining{s})
	return true
}

func (s *session) isDeclined(o engine.Offset) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.declined[o]
}

// declining starts the search of a queue in which Read has left an entry.
type declining struct{ s *session }

func (d declining) run(l *loop) {
	d.s.sharesUnchecked = true
	l.purgeIfDue(d.s)
}

// purgeIfDue starts the search for forbidden messages, if the queue may have some that must leave now.
func (l *loop) purgeIfDue(s *session) {
	if s.purging || s.gone || !s.unchecked && !s.sharesUnchecked {
		return
	}
	r := s.recipient.Load()
	needsRoom := s.unchecked && r.restricts() && !r.doubted && !r.barred && s.describe().Percent() >= 50
	if !needsRoom && !s.sharesUnchecked {
		return
	}
	p := &purge{s: s, all: needsRoom, upto: s.cursor.next - 1}
	if s.sharesUnchecked {
		p.notBefore = time.Now().Add(settleTime)
	}
	s.purging, s.sharesUnchecked = true, false
	s.unchecked = s.unchecked && !needsRoom
	l.e.sweeper.addTask(p)
}

// purgeDoubtful starts the removal of the forbidden messages that a session has queued while it waited for its rights.
func (l *loop) purgeDoubtful(s *session) {
	r := s.recipient.Load()
	if r.restricts() && s.doubtedFrom < s.cursor.next {
		l.e.sweeper.addTask(&purge{s: s, answer: r, from: s.doubtedFrom, upto: s.cursor.next - 1})
	}
}

// noteStranded remembers that the session has forbidden messages of a group in which no member can take them now.
// The note is not stored, because the queue is searched again when its rights are set after a restart.
func (s *session) noteStranded(key groupKey) {
	if s.o.stranded[key] == nil {
		s.o.stranded[key] = map[uint64]struct{}{}
	}
	s.o.stranded[key][s.number] = struct{}{}
}

// forgetStranded removes the notes of a session that ends.
func (s *session) forgetStranded() {
	for key := range s.groups {
		delete(s.o.stranded[key], s.number)
		if len(s.o.stranded[key]) == 0 {
			delete(s.o.stranded, key)
		}
	}
}

// retryStranded searches the queues again whose messages wait for a member of one of the session's groups.
// Call it when the session has joined a group, or has new rights or a new holder.
func (l *loop) retryStranded(s *session) {
	o := s.o
	if len(o.stranded) == 0 || s.isBarred() {
		return
	}
	for key := range s.groups {
		for number := range o.stranded[key] {
			if waiting := o.numbered[number]; waiting != nil {
				waiting.sharesUnchecked = true
				l.purgeIfDue(waiting)
			}
		}
		delete(o.stranded, key)
	}
}

// A purge is the sweeper's task to remove forbidden messages from a queue.
type purge struct {
	s          *session
	all        bool // not only those of groups
	from, upto engine.Offset
	notBefore  time.Time
	// answer, unless nil, makes it a task of purgeDoubtful. These rights decide, even if the session has others by now.
	answer *recipient
}

func (p *purge) step(ctx context.Context) (progress, error) {
	if time.Now().Before(p.notBefore) {
		return taskWaits, nil
	}
	o := p.s.o
	keyErr := o.fetchKey(ctx)
	outcome := taskDone
	err := o.e.inOrg(context.WithoutCancel(ctx), o.id, func(l *loop, _ *org) (err error) { // it must not outlive the call
		switch {
		case p.s.gone:
		case keyErr != nil:
			outcome, err = taskWaits, keyErr
		default:
			outcome, err = p.run(l)
		}
		if outcome == taskDone && err == nil && p.answer == nil {
			p.s.purging = false
			l.touch(p.s) // its rights may have changed again
		}
		return err
	})
	return outcome, err
}

// run checks a chunk of the queue.
func (p *purge) run(l *loop) (outcome progress, err error) {
	s := p.s
	if s.unpacked > l.completed || s.durable < p.upto || s.o.sealer.Load() == nil {
		return taskGoesOn, nil // the disk does not show the queue as it is yet
	}
	p.from = max(p.from, s.cursor.low)
	if p.from > p.upto {
		return taskDone, nil
	}
	w, err := s.walk(context.Background(), l.e.db, p.from, p.upto)
	if err != nil {
		return taskWaits, err
	}
	defer func() { err = errors.Join(err, w.close()) }()
	h := handover{o: s.o, paced: true}
	var size int64
	for n := 0; n < purgeChunk && size < sweepChunkBytes; n++ {
		if !w.next() {
			return taskDone, nil
		}
		done, err := p.check(l, &h, w)
		if !done && n == 0 {
			return taskWaits, err
		}
		if !done {
			break
		}
		p.from = w.offset + 1
		size += w.entry.size
	}
	return taskGoesOn, nil
}

// check removes the entry that a walk is at if it is forbidden. It reports false if that has to wait.
func (p *purge) check(l *loop, h *handover, w *walk) (done bool, _ error) {
	if p.answer != nil {
		err := p.checkDoubtful(l, w)
		return err == nil, err
	}
	s, entry := p.s, &w.entry
	if entry.released || s.isRemoved(w.offset) || !p.all && !entry.shared {
		return true, nil
	}
	m, err := s.o.open(context.Background(), l.e.db, entry)
	if err != nil {
		return false, err
	}
	declined := s.isDeclined(w.offset)
	if !declined && s.recipient.Load().permits(m.From, m.Topic) != forbidden {
		return true, nil
	}
	var nextMember *member
	if g := s.o.groups[entry.group]; g != nil {
		nextMember, _ = g.choose(m, nil)
	}
	switch {
	case nextMember == nil && !p.all && !declined:
		s.noteStranded(entry.group)
		return true, nil
	case nextMember != nil && !nextMember.queues(m) && !h.hasRoom(nextMember.s, m):
		return false, nil
	case !s.withdraw(w.offset, entry.qos):
		return true, nil
	case nextMember == nil && declined: // it is withheld, as its holder would have done
	case nextMember == nil:
		s.note(fullCount, quota.Dropped, 1)
	default:
		l.giveTo(nextMember, parcel{group: entry.group, message: m, number: entry.message})
	}
	l.erase(s, w.offset, entry.meta)
	return true, nil
}

// checkDoubtful removes the entry that a walk is at if the answer forbids it. That is no drop, because the message was
// published without the right. An entry of a group is left, so that another member can get it.
func (p *purge) checkDoubtful(l *loop, w *walk) error {
	s, entry := p.s, &w.entry
	if entry.released || entry.shared || s.isRemoved(w.offset) {
		return nil
	}
	m, err := s.o.open(context.Background(), l.e.db, entry)
	if err != nil {
		return err
	}
	if p.answer.permits(m.From, m.Topic) == forbidden && s.withdraw(w.offset, entry.qos) {
		l.erase(s, w.offset, entry.meta)
	}
	return nil
}
