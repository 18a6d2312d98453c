package localmqtt

import (
	"fmt"
	"math"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
)

// This file works out which messages a session may have missed. MQTT 3.1.1 has no way for a broker to report that.

// GapPrefix begins the reason of each gap of a source.
const GapPrefix = "source "

// Why messages may be missing.
const (
	gapNoSession = "the broker had no session for the agent; turn on its persistence"
	gapQoS0      = "devices publish with QoS 0, which the broker does not keep while the agent is away"
	gapFullQueue = "the broker's queue may have been full; raise its max_queued_messages"
	gapMoved     = "an edit has moved it to another session or broker"
	gapDropped   = "the broker's queue was full; raise its max_queued_messages"
)

const (
	// usualQueue is how many messages Mosquitto, EMQX and HiveMQ queue for a client by default.
	usualQueue = 1000
	// queueMargin allows for those in flight, and for those that join a queue while it is read.
	queueMargin = 100
	// trustIDsAfter is how many packet ids in a row show that a broker counts upwards.
	trustIDsAfter = 5
	// staleAfter is how long a message without a time may wait at the broker, and still count as fresh.
	staleAfter = 5 * time.Second
)

// An absence is a period in which the agent received no messages from a session.
type absence struct {
	from, to  time.Time // zero for a source's first connection
	unqueued  bool      // the broker has not kept the session
	qos0Named bool      // there is a gap for the messages with QoS 0
}

// stale reports whether a message that has waited since the absence is too old to count as fresh.
func (a absence) stale() bool {
	return !a.from.IsZero() && a.to.Sub(a.from).Abs() >= staleAfter
}

func (a absence) staleWarning() string {
	return fmt.Sprintf("messages without a time waited at the broker for up to %v, and are recorded at their arrival; let the devices send a time",
		a.to.Sub(a.from).Abs().Round(time.Second))
}

// aliveKey is the key of the last time at which the session is known to have been connected.
func (r *record) aliveKey() uint64 { return hashOf("alive", r.Key) }

// qos0Key is the key of the last time at which a point had a message with QoS 0.
func (r *record) qos0Key() uint64 { return hashOf("qos0", r.Key) }

// noteAlive remembers that the session was connected at some time.
func (s *Session) noteAlive(at time.Time) {
	s.mark(Mark{Key: s.record.aliveKey(), Time: at.UnixNano()})
}

// noteReturn is called when a new connection ends an absence. It reports the absence's gap, if there is one.
func (s *Session) noteReturn(present bool, now time.Time) {
	from := s.markedTime(s.record.aliveKey())
	if from.IsZero() {
		from = s.record.Began
	}
	if from.IsZero() {
		return
	}
	away := &s.conn.absence
	*away = absence{from: from, to: now, unqueued: !present}
	lastQoS0 := s.markedTime(s.record.qos0Key())
	switch {
	case !present && s.record.Began.IsZero():
		s.reportGap(gapMoved, from, now, 0)
	case !present:
		s.reportGap(gapNoSession, from, now, 0)
	case !lastQoS0.IsZero() && from.Sub(lastQoS0) <= s.readers[0].Source.Timeout:
		away.qos0Named = true
		s.reportGap(gapQoS0, from, now, 0)
	}
}

// noteQoS0 is called for a message with QoS 0 that is recorded. One that closely follows an absence
// shows that others may have been missed, even if that device had not been heard before.
func (s *Session) noteQoS0(retained bool, now time.Time) {
	if !retained { // which may be of a device that has long been silent
		s.mark(Mark{Key: s.record.qos0Key(), Time: now.Truncate(time.Second).UnixNano()})
	}
	away := &s.conn.absence
	if away.from.IsZero() || away.unqueued || away.qos0Named || now.Sub(away.to) > time.Minute {
		return
	}
	away.qos0Named = true
	s.reportGap(gapQoS0, away.from, away.to, 0)
}

// noteBacklogEnd reports a gap if the backlog had just the size at which brokers usually stop queueing.
func (s *Session) noteBacklogEnd() {
	c := s.conn
	full := c.backlog.count >= usualQueue && c.backlog.count <= usualQueue+queueMargin
	if full && !c.backlog.dropped && !c.absence.from.IsZero() {
		s.reportGap(gapFullQueue, c.absence.from, c.absence.to, 0)
	}
}

// notePacketID counts the messages that the broker has dropped before one with QoS 1.
func (s *Session) notePacketID(id uint16, now time.Time) {
	c := s.conn
	skipped := c.ids.next(id, now)
	if skipped > 0 {
		if c.dropped == 0 {
			c.droppedFrom = c.publishedAfter
		}
		c.dropped += skipped
		c.backlog.dropped = true
	}
	c.publishedAfter = now
	if c.backlog.active && !c.absence.from.IsZero() {
		c.publishedAfter = c.absence.from
	}
}

// reportDropped reports the gap of the dropped messages that have been counted since the last call.
func (s *Session) reportDropped(now time.Time) {
	c := s.conn
	if c.dropped > 0 {
		s.reportGap(gapDropped, c.droppedFrom, now, c.dropped)
		c.dropped = 0
	}
}

// reportGap reports a gap of at least a second. count is 0 if it is not known.
func (s *Session) reportGap(why string, from, to time.Time, count int) {
	if to.Sub(from) < time.Second { // also if the clock is not set yet
		to = from.Add(time.Second)
	}
	reason := GapPrefix + s.readers[0].Source.Name + ": " + why
	s.sessions.config.Log.Warn("messages of a local broker may be missing", "reason", reason, "from", from, "to", to)
	s.sessions.config.Gap(link.EdgeGap{From: from.UTC(), To: to.UTC(), Readings: int64(count), Reason: reason})
}

// An idSequence follows the packet ids of one connection.
//
// Mosquitto gives a message the next id of the session before it finds the queue full, so the ids
// 1, 2, … 1000, 1501 mean that it has dropped 500. Other brokers use the lowest free id, or one
// counter for all clients. Those step back, or skip ids from the start, and are then not believed.
type idSequence struct {
	last    uint16 // 0 before the first
	inOrder int    // how many have been one above the last
	erratic bool
	// lenientUntil is the end of a period in which subscriptions overlapped. Mosquitto then uses up an id for each subscription.
	lenientUntil time.Time
}

// next returns how many messages were dropped before the one with this id.
func (q *idSequence) next(id uint16, now time.Time) (dropped int) {
	last := q.last
	q.last = id
	if last == 0 || q.erratic {
		return 0
	}
	step := (int(id) - int(last) + math.MaxUint16) % math.MaxUint16 // 1 follows 65535
	backwards := step == 0 || step > math.MaxUint16-receiptSlots
	switch {
	case step == 1:
		q.inOrder++
	case !backwards && now.Before(q.lenientUntil):
	case backwards || q.inOrder+1 < trustIDsAfter:
		q.erratic = true
	default:
		return step - 1
	}
	return 0
}
