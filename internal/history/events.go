package history

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/engine"
	"github.com/keepmq/keepmq/internal/reading"
	"github.com/keepmq/keepmq/internal/series"
)

const (
	maxNotices      = 20 // of an organisation in an hour
	tooManyChannels = "New channels are not recorded: a device may have 2,000, and an organisation 200,000. Existing channels keep recording. " +
		"Keep changing values out of field names, and make room with keepmq history delete."
)

// parse appends the readings in a message. The broker has checked that its
// publisher may speak for the device in the topic.
func (r *recorder) parse(dst []series.Reading, m *engine.Message) []series.Reading {
	if m == nil || m.From.Kind == auth.System || len(m.Payload) == 0 {
		return dst
	}
	source, name := m.Topic.String(), "value"
	if l := strings.Split(source, "/"); r.settings.Devices && len(l) == 9 { // iot-2/type/T/id/D/evt/E/fmt/json
		source, name = l[2]+":"+l[4], l[6]
	}
	if len(source) > reading.MaxName {
		r.notices.add("history", "topic", "Topics of more than 200 bytes are not recorded. Use shorter ones.")
		return dst
	}
	e := reading.ParseEvent(name, m.Payload, time.UnixMilli(m.Received))
	for kind, text := range e.Problems {
		if kind != "json" || r.settings.Devices || m.Payload[0] == '{' { // other topics promise no JSON
			r.notices.add(source, kind, text)
		}
	}
	for _, v := range e.Values {
		dst = append(dst, series.Reading{Name: series.Name{Source: source, Channel: v.Channel},
			Time: cmp.Or(v.Time, m.Received), Arrival: v.Time == 0, Arrived: m.Received, Value: v.Number, Text: v.Text})
	}
	return dst
}

// notices tells an organisation of bad input: each kind from each source once an hour.
type notices struct {
	since   time.Time
	told    map[[2]string]bool
	waiting []alert.Alert
}

func (n *notices) add(source, kind, text string) {
	if time.Since(n.since) > time.Hour {
		n.since, n.told = time.Now(), map[[2]string]bool{}
	}
	if key := [2]string{source, kind}; !n.told[key] && len(n.told) < maxNotices {
		n.told[key] = true
		n.waiting = append(n.waiting, alert.Alert{Rule: "history.input", Subject: source + " (" + kind + ")", Summary: text})
	}
}

func (n *notices) send(ctx context.Context, s *Service, org auth.OrgID) {
	for _, a := range n.waiting {
		a.Org = org
		s.try(ctx, "report bad input", s.Alerts.Raise(ctx, a))
	}
	n.waiting = nil
}
