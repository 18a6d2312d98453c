package payload

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// generic reads events in any format that package reading knows, and the usual words of presence.
type generic struct {
	mapping *mapping.Mapping
	clocks  reading.Clocks
}

// Decode implements Decoder.
func (d *generic) Decode(m *Message, out *Result) {
	if len(m.Payload) == 0 {
		return
	}
	switch m.Match.Role {
	case mapping.Events:
		out.Updates = append(out.Updates, Update{Device: m.Match.Device, Presence: Online, Event: d.event(m)})
	case mapping.Presence:
		d.addPresence(m, out)
	default:
	}
}

// addPresence adds what a presence message says.
func (d *generic) addPresence(m *Message, out *Result) {
	presence := d.presence(m.Payload)
	if presence == Unchanged {
		out.Problem("presence", 1, "A presence message says neither online nor offline. Name its two payloads with keepmq type set --online and --offline.")
		return
	}
	out.Updates = append(out.Updates, Update{Device: m.Match.Device, Presence: presence})
}

func (d *generic) event(m *Message) reading.Event {
	message := reading.Message{
		Name: m.Match.Name, Channel: m.Match.Channel, TimeField: d.mapping.TimeField,
		Payload: m.Payload, Arrived: m.Arrived.Add(-m.Delay), Type: m.Type, Meanings: m.Meanings, Decoder: m.Decoder,
	}
	if message.Name == "" {
		message.Name = "value"
	}
	e := d.clocks.Parse(m.Match.Device, message)
	if d.mapping.Preset == "" {
		e.From(OriginOf(d.mapping, m.Match))
	}
	return e
}

// OriginOf returns what a topic says apart from the device and the channel. A template's last level names its event if there are several.
func OriginOf(m *mapping.Mapping, match mapping.Match) reading.Origin {
	origin := reading.Origin{Event: match.Name, Topic: match.Levels}
	if len(m.Events) > 1 {
		match.Channel = ""
		origin.Event = match.EventName()
	}
	return origin
}

// The usual payloads of presence topics, in lower case.
var (
	onlineWords  = []string{"online", "connected", "true", "1", "on", "up", "alive", "ready", "available"}
	offlineWords = []string{"offline", "disconnected", "false", "0", "off", "down", "dead", "lost", "unavailable", "sleeping"}
)

// presence reads a presence message. If the mapping names only one of the two payloads,
// every other one means the opposite.
func (d *generic) presence(payload []byte) Presence {
	online, offline := d.mapping.Online, d.mapping.Offline
	whole, word := string(bytes.TrimSpace(bytes.TrimRight(payload, "\x00"))), presenceWord(payload)
	says := func(text string) bool {
		return text != "" && (strings.EqualFold(whole, text) || strings.EqualFold(word, text))
	}
	switch {
	case says(online):
		return Online
	case says(offline):
		return Offline
	case online != "" && offline == "":
		return Offline
	case offline != "" && online == "":
		return Online
	case slices.Contains(onlineWords, word):
		return Online
	case slices.Contains(offlineWords, word):
		return Offline
	}
	return Unchanged
}

// presenceWord returns a bare word, or the one in JSON such as {"state":"online"}, in lower case.
func presenceWord(payload []byte) string {
	text := bytes.TrimSpace(bytes.TrimRight(payload, "\x00"))
	var fields map[string]any
	if json.Unmarshal(text, &fields) == nil {
		for _, name := range []string{"state", "status", "online", "connected"} {
			if v, ok := fields[name]; ok {
				return strings.ToLower(fmt.Sprint(v))
			}
		}
	}
	return strings.ToLower(strings.Trim(string(text), `"`))
}
