package auth

import (
	"encoding/json"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// AlarmService is the ID of the System principal that publishes alarms.
const AlarmService = "alarm"

// PublishesAlarms reports whether p is the part of the server that publishes alarms.
func (p Principal) PublishesAlarms() bool { return p.Kind == System && p.ID == AlarmService }

// Payload returns what the client may see of a message that from published on the
// organisation's topic n. That is all of it, except for an alarm on a topic outside
// Spec.AlarmDetails. The grant at the time of delivery decides, also for queued messages.
func (g *Grant) Payload(from Principal, n topic.Name, payload []byte) []byte {
	if !from.PublishesAlarms() {
		return payload
	}
	for _, f := range g.alarmDetails {
		if f.Match(n) {
			return payload
		}
	}
	for _, d := range g.perDevice {
		if d.AlarmDetails && d.has(n.String()) {
			return payload
		}
	}
	return WithoutAlarmDetails(payload)
}

// WithoutAlarmDetails returns the JSON of an alarm without the name and the comment of
// whoever acknowledged it. It returns nothing of a payload that it cannot read.
func WithoutAlarmDetails(payload []byte) []byte {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(payload, &fields); err != nil {
		return nil
	}
	before := len(fields)
	delete(fields, "acknowledged_by")
	delete(fields, "comment")
	if len(fields) == before {
		return payload
	}
	redacted, err := json.Marshal(fields)
	if err != nil {
		return nil
	}
	return redacted
}
