package embedded

import (
	"container/heap"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// deadlines are the sessions that will expire, the next one first. It is a
// container/heap, and of the loop.
type deadlines []*session

func (d deadlines) at(i int) time.Time { return d[i].closed.Add(d[i].expiry) }

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d.at(i).Before(d.at(j)) }

func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].deadline, d[j].deadline = i, j
}

// Push is for container/heap.
func (d *deadlines) Push(v any) {
	s := v.(*session)
	s.deadline = len(*d)
	*d = append(*d, s)
}

// Pop is for container/heap.
func (d *deadlines) Pop() any {
	last := len(*d) - 1
	s := (*d)[last]
	(*d)[last] = nil
	*d = (*d)[:last]
	s.deadline = -1
	return s
}

func (d *deadlines) remove(s *session) {
	if s.deadline >= 0 {
		heap.Remove(d, s.deadline)
	}
}

// expire has a session that was let go end when its time has come.
func (l *loop) expire(s *session) {
	if !s.expires() {
		return
	}
	heap.Push(&l.deadlines, s)
	if s.deadline == 0 {
		l.setTimer()
	}
}

// setTimer sets the timer for the next deadline.
func (l *loop) setTimer() {
	if l.timer != nil && len(l.deadlines) > 0 {
		l.timer.Reset(l.deadlines.at(0).Sub(l.e.now()))
	}
}

// expireSessions ends the sessions whose time has come. Nobody waits for it: if
// it is not kept, they expire again after the crash.
func (l *loop) expireSessions() {
	now := l.e.now()
	for len(l.deadlines) > 0 && !l.deadlines.at(0).After(now) {
		s := l.deadlines[0]
		s.countExpired()
		l.end(s) // which takes it off the heap
	}
	l.setTimer()
}

// ranOut reports whether a session has been without a holder for as long as its expiry. Unlike over,
// it also holds for a part that may not end by itself.
func (s *session) ranOut(now time.Time) bool {
	return s.holder.Load() == nil && !s.closed.IsZero() && now.Sub(s.closed) >= s.expiry
}

// countExpired lets the owner see how many messages end with a session that has expired. Call it before
// the session ends. Shared messages may still go to other members, so a member's count waits for the sweeper.
func (s *session) countExpired() {
	if s.cursor.count == 0 {
		return
	}
	lost := s.limitEvent(quota.ClientSessionExpiry, int64(s.expiry/time.Second), quota.Dropped, s.cursor.count)
	if len(s.groups) > 0 {
		s.o.expiredQueues[s.number] = &lost
		return
	}
	s.o.e.limitLog.Add(lost)
}

// spareExpired takes a message that another member gets out of the count of an expired session, if there is one.
func (o *org) spareExpired(session uint64) {
	if lost := o.expiredQueues[session]; lost != nil {
		lost.Count--
	}
}

// reportExpired logs the count that has waited for the removal of a session's queue, if there is one.
func (o *org) reportExpired(session uint64) {
	lost := o.expiredQueues[session]
	delete(o.expiredQueues, session)
	if lost != nil && lost.Count > 0 {
		o.e.limitLog.Add(*lost)
	}
}
