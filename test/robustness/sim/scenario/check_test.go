//go:build linux

package scenario

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// check compares what the clients saw with the promises. Whatever is missing gets time to arrive.
func (o *org) check() {
	var found []string
	_ = retry(45*time.Second, func() error { // found has the result
		found = slices.Concat(o.checkSubscribers(), o.checkWills(), o.checkRevocations())
		if len(found) == 0 {
			found = o.checkHistory()
		}
		if len(found) > 0 {
			return errors.New(found[0])
		}
		return nil
	})
	for _, violation := range found {
		o.violate("%s", violation)
	}
}

// owed reports whether a message must not be lost.
func (o *org) owed(m *message) bool { return m.acked != never && !o.inGap(m.sent, m.acked) }

func (o *org) checkSubscribers() (found []string) {
	var shared []delivery
	for _, s := range o.subscribers {
		who := s.user.String()
		for _, subscription := range s.subscriptions {
			got := subscription.deliveries
			switch {
			case strings.HasPrefix(s.filter, "$share/"):
				shared = append(shared, got...)
				continue
			case s.clean:
				found = append(found, o.checkCleanSession(who, subscription)...)
			default:
				matches := func(m *message) bool { return s.filter == "d/#" || s.filter == string(m.Topic) }
				found = append(found, o.checkComplete(who, got, matches)...)
			}
			found = append(found, o.checkOrder(who, subscription)...)
			if s.qos == 2 {
				found = append(found, o.checkOnce(who, got)...)
			}
		}
	}
	who := o.id + "/workers"
	return slices.Concat(found, o.checkOnce(who, shared), o.checkComplete(who, shared, func(*message) bool { return true }))
}

// checkComplete requires every acknowledged message that is expected.
func (o *org) checkComplete(who string, got []delivery, expected func(*message) bool) (found []string) {
	received := map[int]bool{}
	for _, d := range got {
		received[d.number] = true
	}
	for _, m := range o.messages {
		if o.owed(m) && expected(m) && !received[m.number] {
			found = append(found, fmt.Sprintf("loss: %s lacks %v", who, m))
		}
	}
	return found
}

// checkOnce requires that no message with QoS 2 arrives twice, unless a promotion has forgotten the first time.
func (o *org) checkOnce(who string, got []delivery) (found []string) {
	before := map[int]time.Duration{}
	for _, d := range got {
		if first, seen := before[d.number]; seen && d.QoS == 2 && !o.inGap(d.sent, max(first, d.at)) {
			found = append(found, fmt.Sprintf("duplicate: %s got %v at %.3f and at %.3f", who, d.message, first.Seconds(), d.at.Seconds()))
		}
		before[d.number] = d.at
	}
	return found
}

// checkOrder requires that the messages of each topic first arrive in the order of their sending.
func (o *org) checkOrder(who string, s *subscription) (found []string) {
	received, newest := map[int]bool{}, map[string]int{}
	for _, d := range s.deliveries {
		topic := string(d.Topic)
		if !received[d.number] && d.number < newest[topic] && d.sent > s.granted && o.owed(d.message) {
			found = append(found, fmt.Sprintf("order: %s got %v after #%d", who, d.message, newest[topic]))
		}
		received[d.number], newest[topic] = true, max(newest[topic], d.number)
	}
	return found
}

// checkCleanSession requires that a connection skips no message, and that its retained ones are not stale.
func (o *org) checkCleanSession(who string, s *subscription) []string {
	newest := map[string]int{}
	for _, d := range s.deliveries {
		newest[string(d.Topic)] = max(newest[string(d.Topic)], d.number)
	}
	found := o.checkComplete(who, s.deliveries, func(m *message) bool { return m.sent > s.granted && m.number < newest[string(m.Topic)] })
	for _, got := range s.retained {
		replaces := func(m *message) bool {
			return bytes.Equal(m.Topic, got.Topic) && m.number > got.number && m.acked < s.asked && o.owed(m)
		}
		if i := slices.IndexFunc(o.messages, replaces); i >= 0 {
			found = append(found, fmt.Sprintf("retained: %s got %v at %.3f, although %v had replaced it", who, got, s.asked.Seconds(), o.messages[i]))
		}
	}
	return found
}

// checkHistory requires each acknowledged message as a reading: once, or with QoS 1 at most once for each sending.
func (o *org) checkHistory() (found []string) {
	text := o.mustAdmin("history", "export", "--org", o.id, "--since", "2026-01-04", "--until", "2026-01-06")
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll() // time, device, channel, value
	o.must(err)
	counts := map[int]int{}
	for _, row := range rows[1:] {
		if m := o.messageOf(row[1], row[3]); m != nil {
			counts[m.number]++
		}
	}
	for _, m := range o.messages {
		most := m.sendings
		if m.QoS == 2 && !o.inGap(m.sent, m.acked) {
			most = 1
		}
		if count := counts[m.number]; count > most || count == 0 && o.owed(m) {
			found = append(found, fmt.Sprintf("history: %s has %v %d times", o.id, m, count))
		}
	}
	return found
}
