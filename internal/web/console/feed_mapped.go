package console

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
)

// anyTopic stands for the topics that belong to no device, in checks of access to a source.
const anyTopic = ""

// mapFeed gives a feed the organisation's mappings and decoders, if it has any. It returns the function may with
// one more check, which makes the browser connect again when the mappings or decoders have changed.
func (s *server) mapFeed(ctx context.Context, f *feed, org auth.OrgID, one records.DeviceName, may readCheck) (readCheck, error) {
	topics, err := s.registry.Access.Topics(ctx, org)
	if err != nil {
		return nil, err
	}
	f.topics = topics
	if len(topics.Mapped()) > 0 {
		f.viewer, err = s.History.Mapper.Viewer(ctx, org, topics)
	}
	if one != (records.DeviceName{}) {
		f.only = one.Type + ":" + one.ID
	}
	return func(ctx context.Context, a iam.Actor, org auth.OrgID) error {
		if err := may(ctx, a, org); err != nil {
			return err
		}
		now, err := s.registry.Access.Topics(ctx, org)
		if err == nil && !now.Equal(topics) {
			return errs.E(errs.Unavailable, "the topics of the device types have changed")
		}
		return err
	}, err
}

// allows reports whether the browser may receive the messages of a device, or of anyTopic. f.mu must be held.
func (f *feed) allows(source string) bool {
	if f.only != "" {
		return source == f.only
	}
	return f.devices != nil && f.devices.Has(source)
}

// admitsMapped is admits for the own topics of an organisation with mappings. It also admits messages whose device is known only
// after decoding; the method readings decides about those. f.mu must be held.
func (f *feed) admitsMapped(name topic.Name) bool {
	match, matched := f.topics.Match(name)
	if !matched {
		return f.allows(anyTopic) || f.topics.Discovers()
	}
	event, isEvent := f.topics.Event(name)
	allowed := func(typ string) bool { return f.allows(typ + ":" + event.Device) }
	return match.Role == mapping.Metadata || isEvent && slices.ContainsFunc(f.topics.Sharing(event.Type), allowed)
}

// readings converts the waiting samples for display, oldest first.
func (f *feed) readings(waiting map[string]sample) []reading {
	if f.viewer == nil {
		f.decode(waiting)
		return readings(waiting)
	}
	var out []reading
	byTime := func(a, b string) int { return waiting[a].at.Compare(waiting[b].at) }
	for _, text := range slices.SortedFunc(maps.Keys(waiting), byTime) {
		s := waiting[text]
		name, err := topic.ParseName(text)
		if err != nil {
			continue
		}
		if f.topics.IsStandard(name) {
			one := map[string]sample{text: s}
			f.decode(one)
			out = append(out, readings(one)...)
			continue
		}
		if r, failed := f.undecoded(name, s); failed {
			out = append(out, r)
			continue
		}
		events, mapped := f.viewer.Read(&engine.Message{Topic: name, Payload: s.payload, Retain: s.retain, From: s.from, Received: s.at.UnixMilli()})
		if !mapped && f.mayShow(anyTopic) {
			out = append(out, readings(map[string]sample{text: s})...)
		}
		match, _ := f.topics.Match(name)
		for _, e := range events {
			if f.mayShow(e.Source) {
				out = append(out, readingOf(e, match.EventName(), s.at))
			}
		}
	}
	return out
}

// decode replaces the payloads that a decoder reads by their JSON.
func (f *feed) decode(waiting map[string]sample) {
	if len(f.topics.Decoders()) == 0 {
		return
	}
	for text, s := range waiting {
		name, err := topic.ParseName(text)
		if err != nil || s.large {
			continue
		}
		s.payload, err = f.topics.Decode(name, s.payload, s.retain)
		if err != nil {
			s.undecoded = errs.Message(err)
		}
		waiting[text] = s
	}
}

// undecoded returns a note for a mapped device's event if its decoder cannot read it.
func (f *feed) undecoded(name topic.Name, s sample) (r reading, failed bool) {
	event, _ := f.topics.Event(name)
	source := event.Type + ":" + event.Device
	if !f.topics.Decodes(event) || f.topics.Shares(event.Type) || !f.mayShow(source) {
		return r, false
	}
	r = readingOf(mapper.Event{Source: source}, event.EventName(), s.at)
	if s.large {
		r.Note = "too large to show"
	} else if _, err := f.topics.DecodeMatch(event, s.payload, s.retain); err != nil {
		r.Note = errs.Message(err)
	}
	return r, r.Note != ""
}

func (f *feed) mayShow(source string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.allows(source)
}

// readingOf converts a device's event for display.
func readingOf(e mapper.Event, name string, arrived time.Time) reading {
	r := reading{Event: name, Time: arrived}
	r.Type, r.ID, _ = strings.Cut(e.Source, ":")
	r.Source = r.Type + "/" + r.ID
	for _, v := range e.Values[max(len(e.Values)-maxFields, 0):] {
		if v.Text != "" {
			r.put(v.Channel, v.String())
		} else {
			r.put(v.Channel, v.Number)
		}
	}
	return r
}
