package model

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// When a session ends or loses a right, the server gives its share of a group's messages to another member.
// The model allows that, and requires only that no finished delivery is repeated. The engine's contract
// test requires that it happens.

// loosen notes that the sessions of a user may hand over the messages that they have had so far.
func (w *world) loosen(id identity) {
	for _, c := range w.choices {
		if c.m.org == id.org && strings.HasPrefix(c.group, id.user+" ") {
			c.movable = true
		}
	}
}

// mayMove reports whether the message of a choice may still go to another member.
func (c *choice) mayMove() bool {
	if !c.movable || c.m.qos == 0 {
		return false
	}
	if c.loose || c.m.twice {
		return true
	}
	for _, e := range c.m.entries {
		sentOnce := e.qos == 2 && e.phase > waiting // [MQTT-4.8.2-5]
		if e.choice == c && (sentOnce || e.phase == done && e.confirmed) {
			return false
		}
	}
	return true
}

// handedOver returns a new entry for a message that a client may have got from another member, or nil.
func (w *world) handedOver(c *conn, p *mqtt.Publish, topic string, at time.Time) *entry {
	for _, from := range slices.Backward(w.choices) {
		m := from.m
		if m.org != c.s.id.org || m.topic != topic || m.text != string(p.Payload) || !c.s.joined[from.group] || !from.mayMove() {
			continue
		}
		e := &entry{
			s: c.s, m: m, qos: min(p.QoS, m.qos), plain: true, kept: m.retain, ids: p.SubscriptionIDs,
			offered: true, choice: from, born: c, handed: true,
		}
		if e.wrong(c, p, at) == "" {
			e.fit()
			return e
		}
	}
	return nil
}

// awaitsRetained reports whether the server may still have retained messages of a filter in a session's queue.
// It then puts off those of a new subscription, which the model does not follow.
func (s *session) awaitsRetained(filter string) bool {
	return slices.ContainsFunc(s.queue, func(e *entry) bool { return e.stored && e.queued && e.filter[0] == filter })
}
