package history

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// maxUndecoded is the number of devices per organisation for which a payload is kept.
const maxUndecoded = 100

// Undecoded counts the payloads of a device that did not decode, and has a recent one.
type Undecoded struct {
	Device string // TYPE:ID
	Count  int
	reading.Sample
	// Data are the device's own bytes, if the payload is a JSON message around them, and Port is theirs or 0.
	Data []byte
	Port int
}

// undecodedList has the devices whose payloads failed most recently, the latest last. It is only in
// memory, so that no payload reaches the database; the alerts keep the counts and reasons.
type undecodedList []Undecoded

func (l *undecodedList) add(p problem) {
	entry := Undecoded{Device: p.source, Count: p.Lost, Sample: *p.Sample}
	i := slices.IndexFunc(*l, func(u Undecoded) bool { return u.Device == p.source })
	if i >= 0 {
		entry.Count += (*l)[i].Count
		*l = slices.Delete(*l, i, i+1)
	} else if len(*l) == maxUndecoded {
		*l = slices.Delete(*l, 0, 1)
	}
	*l = append(*l, entry)
}

// erase forgets the payloads of erased devices, also those from before they got their former names.
func (l *undecodedList) erase(erased map[string]bool) {
	for name := range erased {
		original, _ := mapping.CutFormer(name)
		*l = slices.DeleteFunc(*l, func(u Undecoded) bool { return u.Device == name || u.Device == original })
	}
}

// Undecoded returns a type's payloads that did not decode, the latest first, for the devices whose events the actor may receive.
func (s *Service) Undecoded(ctx context.Context, a iam.Actor, org auth.OrgID, typ string) ([]Undecoded, error) {
	if _, err := s.Devices.DeviceType(ctx, a, org, typ); err != nil {
		return nil, err
	}
	reader, err := s.Reader(ctx, a, org)
	if err != nil {
		return nil, err
	}
	lineages, err := s.Devices.Lineages(ctx, org)
	if err != nil {
		return nil, err
	}
	var shown []Undecoded
	for _, u := range slices.Backward(s.undecodedIn(org)) {
		id, ofType := strings.CutPrefix(u.Device, typ+":")
		_, deleted := lineages.Of(u.Device).At(u.Received)
		if !ofType || deleted {
			continue
		}
		within, err := reader.devices(ctx, id)
		if err != nil {
			return nil, err
		}
		if d := reader.Table.Decoders()[typ]; d != nil {
			if data, port, found := d.Inside(u.Payload, reader.Table.PresetOf(typ)); found {
				u.Data, u.Port = data, port
			}
		}
		if reader.All() == nil || slices.Contains(within, u.Device) {
			shown = append(shown, u)
		}
	}
	return shown, nil
}

func (s *Service) undecodedIn(org auth.OrgID) undecodedList {
	running, ok := s.running.Load(org)
	if !ok {
		return nil
	}
	r := running.(*recorder)
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.notices.undecoded)
}

// decode replaces the payload of an event on Watson's topics by its JSON. It reports false after it has noted a failure.
func (in *intake) decode(b *batch, m *engine.Message, match mapping.Match, message *reading.Message) bool {
	decoded, err := in.settings.Table.DecodeMatch(match, m.Payload, m.Retain)
	if err != nil {
		var e reading.Event
		e.ReportUndecoded(match.Type, errs.Message(err), m.Payload, m.Received)
		in.addEvent(b, match.Type+":"+match.Device, &e, m.Received)
		return false
	}
	message.Payload, message.Decoder = decoded, in.settings.Table.DecoderOf(match)
	return true
}
