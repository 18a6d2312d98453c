package payload

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// noon is 1780315200 seconds since 1970.
var noon = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// A step is a message, and what it means. The topic may begin with the publisher and a colon and blank.
type step struct{ topic, payload, want string }

// A bench is an organisation with a type for each preset.
type bench struct {
	t        *testing.T
	table    *mapping.Table
	decoders map[string]Decoder
	states   map[string]string
	now      time.Time
	like     Message // has what else the messages are to have
}

func newBench(t *testing.T, own ...mapping.Mapping) *bench {
	t.Helper()
	var all []mapping.Mapping
	for _, p := range mapping.Presets {
		all = append(all, mapping.Mapping{Preset: p.Name})
	}
	types := map[string]*mapping.Mapping{}
	for _, m := range slices.Concat(all, []mapping.Mapping{*mapping.OfHome("abc123")}, own) {
		m, err := m.WithPreset()
		require.OK(t, err)
		types[m.Preset] = &m
	}
	table, err := mapping.NewTable(types)
	require.OK(t, err)
	b := &bench{t: t, table: table, states: map[string]string{}, now: noon}
	b.restart()
	return b
}

func (b *bench) restart() {
	b.decoders = map[string]Decoder{}
	for _, typ := range b.table.Mapped() {
		b.decoders[typ] = New(Config{Org: "abc123", Type: typ, Mapping: b.table.Of(typ), Table: b.table, States: b.states})
	}
}

func (b *bench) decode(text, payload string) *Result {
	from := auth.Principal{Org: "abc123", Kind: auth.User, ID: "owner"}
	if who, rest, ok := strings.Cut(text, ": "); ok {
		from.ID, text = who, rest
	}
	if from.ID == "janitor" {
		from.Kind = auth.System
	}
	out := &Result{}
	name, err := topic.ParseName(text)
	if err != nil {
		return out
	}
	match, matched := b.table.Match(name)
	m := &Message{Topic: name, Payload: []byte(payload), From: from, Arrived: b.now, Published: b.now, Match: match}
	m.Replayed, m.WrongClock, m.Meanings = b.like.Replayed, b.like.WrongClock, b.like.Meanings
	m.TimeField = b.like.TimeField
	b.decoders["esphome"].(Listener).Listen(m, out)
	switch {
	case !matched:
		b.decoders["homeassistant"].Decode(m, out)
		b.decoders[mapping.Hemtjanst].Decode(m, out)
	case match.Role != mapping.Commands && match.Role != mapping.Ignore:
		b.decoders[match.Type].Decode(m, out)
		b.decoders["homeassistant"].(Describer).Describe(m, out)
	}
	for _, u := range out.Updates {
		if u.State != "" {
			b.states[u.Device] = u.State
		}
	}
	return out
}

func (b *bench) run(steps ...step) {
	b.t.Helper()
	for _, s := range steps {
		if got := summary(b.decode(s.topic, s.payload)); got != s.want {
			b.t.Errorf("%s %.70q:\n got %s\nwant %s", s.topic, s.payload, got, s.want)
		}
	}
}

// summary prints a value as CHANNEL=VALUE UNIT@SECONDS from noon, and a problem as !KIND:LOST.
func summary(r *Result) string {
	var parts []string
	for _, u := range r.Updates {
		words := []string{strings.TrimSpace(u.Device + " " + u.Presence.String())}
		for _, v := range u.Event.Values {
			word := v.Channel + "=" + v.String() + u.Event.Units[v.Channel]
			if v.Time != 0 {
				word += fmt.Sprint("@", float64(v.Time-noon.UnixMilli())/1000)
			}
			words = append(words, word)
		}
		if i := u.Info; i != (records.DeviceInfo{}) {
			words = append(words, fmt.Sprintf("(%s|%s|%s|%s)", i.Description, i.Manufacturer, i.Model, i.FirmwareVersion))
		}
		if len(u.Units) > 0 {
			words = append(words, fmt.Sprint(u.Units))
		}
		for _, kind := range slices.Sorted(maps.Keys(u.Event.Problems)) {
			words = append(words, fmt.Sprintf("!%s:%d", kind, u.Event.Problems[kind].Lost))
		}
		parts = append(parts, strings.Join(words, " "))
	}
	slices.Sort(parts)
	for _, kind := range slices.Sorted(maps.Keys(r.Problems)) {
		parts = append(parts, fmt.Sprintf("!%s:%d", kind, r.Problems[kind].Lost))
	}
	for _, hint := range r.Hints {
		parts = append(parts, "?"+hint.Kind)
	}
	for _, request := range r.Requests {
		parts = append(parts, "> "+request.Topic)
	}
	return strings.Join(parts, "; ")
}

func TestEveryPresetHasADecoder(t *testing.T) {
	for _, p := range mapping.Presets {
		if decoders[p.Name] == nil {
			t.Errorf("%s has no decoder", p.Name)
		}
	}
}

func checkStorable(t *testing.T, r *Result) {
	t.Helper()
	for _, u := range r.Updates {
		if !utf8.ValidString(u.State) || strings.Contains(u.State, "\x00") {
			t.Errorf("the state %q cannot be stored", u.State)
		}
		for _, v := range u.Event.Values {
			if err := v.Check(); err != nil {
				t.Error(err)
			}
		}
	}
}

// FuzzDecoders sends two messages, because the first may announce the second.
func FuzzDecoders(f *testing.F) {
	for _, steps := range [][]step{
		tasmotaSteps, zigbeeSteps, shellySteps, espHomeSteps, loRaSteps, discoverySteps, hemtjanstSteps, sparkplugSteps, homieSteps,
	} {
		for i := 1; i < len(steps); i++ {
			f.Add(steps[i-1].topic, steps[i-1].payload, steps[i].topic, steps[i].payload)
		}
	}
	f.Fuzz(func(t *testing.T, topic1, payload1, topic2, payload2 string) {
		b := newBench(t)
		for range 2 {
			checkStorable(t, b.decode(topic1, payload1))
			checkStorable(t, b.decode(topic2, payload2))
		}
	})
}
