package localmqtt

import (
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// This file recognises the two kinds of messages that a broker sends more than once.

// receiptSlots is the number of a session's most recent messages for which a redelivery is recognised.
const receiptSlots = 1024

// isRedelivery notes a message with QoS 1, and reports whether it has been taken before. That
// happens if the agent stops or the connection breaks between the commit and the acknowledgement.
//
// The broker then sends the message with the DUP flag and the same packet id [MQTT-4.4.0-1]. But
// it also sets that flag on a message that never arrived, whose id and content may equal those of
// an earlier one. So only the ids of a broker that counts upwards are remembered, and each only
// until the count has advanced by receiptSlots. In doubt, a message is taken twice.
func (s *Session) isRedelivery(m *client.Message) bool {
	id := m.PacketID()
	receipt := Mark{
		Key:    hashOf("receipt", s.record.Key, id%receiptSlots),
		Digest: hashOf(s.record.Began.UnixNano(), id, m.Topic, string(m.Payload)),
	}
	earlier, _ := s.sessions.config.Marks.get(receipt.Key)
	if m.Dup && earlier == receipt {
		return true
	}
	if s.conn.ids.erratic {
		receipt.Digest = 0
	}
	s.mark(receipt)
	return false
}

// pointKey identifies what a point reads and where it records that. It leaves out the scale
// and the like, since changing those does not make an old message new.
func pointKey(source *plan.Source, point int) uint64 {
	p := &source.Points[point]
	return hashOf(source.Channel(p.Name), p.Topic, p.Field)
}

// noteValue remembers a value, and decides whether it is recorded if it is a retained one. A
// broker sends its retained messages again with each SUBSCRIBE [MQTT-3.8.4-3].
//
// A retained value with a time is new unless its channel has already had that value or a later one.
// A value without a time is recorded only if it must have been published during the last absence,
// and the session cannot have queued it. Otherwise its age is unknown.
func (s *Session) noteValue(source *plan.Source, x *plan.Sample, m *client.Message) {
	point := pointKey(source, x.Point)
	digest := hashOf(plan.Format(x.Value))
	marks := s.sessions.config.Marks
	liveKey := hashOf("live", point, x.Member)
	if !x.Time.IsZero() {
		current := Mark{Key: hashOf("timed", point, x.Member), Time: x.Time.UnixNano(), Digest: digest}
		newest, known := marks.get(current.Key)
		isNew := current.Time >= newest.Time && current != newest
		if isNew {
			s.mark(current)
		}
		if m.Retain && !known { // it may have been recorded before time_zone or time_field was set
			live, _ := marks.get(liveKey)
			isNew = live.Digest != digest
		}
		x.Unrecorded = m.Retain && !isNew
		return
	}
	if m.Retain {
		current := Mark{Key: hashOf("retained", point, x.Member), Digest: digest}
		retained, _ := marks.get(current.Key)
		live, _ := marks.get(liveKey)
		s.mark(current)
		isNew := digest != retained.Digest && digest != live.Digest
		if !isNew || !s.mayHaveMissed(point, m) {
			return
		}
		x.Unrecorded = false
	}
	s.mark(Mark{Key: liveKey, Digest: digest})
}

// noteSubscribed remembers since when a source's points have been subscribed.
func (s *Session) noteSubscribed(source *plan.Source, now time.Time) {
	for i := range source.Points {
		key := hashOf("subscribed", s.record.Key, pointKey(source, i))
		if s.markedTime(key).IsZero() {
			s.mark(Mark{Key: key, Time: now.UnixNano()})
		}
	}
}

// mayHaveMissed reports whether a point could have missed the publication of a retained
// message during the last absence, and would have seen any earlier one.
func (s *Session) mayHaveMissed(point uint64, m *client.Message) bool {
	away := s.conn.absence
	if away.from.IsZero() || m.QoS > 0 && !away.unqueued {
		return false
	}
	since := s.markedTime(hashOf("subscribed", s.record.Key, point))
	return !since.IsZero() && !since.After(away.from)
}
