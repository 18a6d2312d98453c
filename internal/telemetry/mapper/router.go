package mapper

import (
	"maps"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A router gives each message to the decoder of its type. It does no I/O.
type router struct {
	table       *mapping.Table
	decoders    map[string]payload.Decoder
	discoverers []string // the types that see topics without a template
	describers  []payload.Describer
	listeners   []payload.Listener
	meanings    reading.TypeMeanings // may be replaced between messages
	advice      map[string]string    // for near misses, by their kind

	as string // the type whose settings read the current message, among those that share its topic

	declared   bool // a payload.Dependent has got a declaration since this was reset
	unretained bool // one of the declarations so far was not retained

	room    payload.Room
	message payload.Message // reused, like result
	result  payload.Result
}

// newRouter returns a router whose decoders begin with states, by type and device name.
func newRouter(org auth.OrgID, table *mapping.Table, states map[string]map[string]string) *router {
	r := &router{table: table, decoders: map[string]payload.Decoder{}, advice: map[string]string{}}
	for _, typ := range table.Mapped() {
		if table.First(typ) != typ {
			continue // one decoder reads for all that share topics, because a bridge or an edge node has devices of several
		}
		m, known := table.Of(typ), map[string]string{}
		for _, sharing := range table.Sharing(typ) {
			maps.Copy(known, states[sharing])
		}
		r.decoders[typ] = payload.New(payload.Config{Org: org, Type: typ, Mapping: m, Table: table, States: known, Room: &r.room})
		if preset, _ := mapping.PresetNamed(m.Preset); preset.Discovers {
			r.discoverers = append(r.discoverers, typ)
		}
		if d, ok := r.decoders[typ].(payload.Describer); ok {
			r.describers = append(r.describers, d)
		}
		if l, ok := r.decoders[typ].(payload.Listener); ok {
			r.listeners = append(r.listeners, l)
		}
	}
	return r
}

// route returns what a message means, which is valid until the next call. The type in the
// match is empty if the message belongs to none.
func (r *router) route(m *engine.Message, replayed bool) (mapping.Match, *payload.Result) {
	if r.table.IsStandard(m.Topic) { // the credential has named the device, and no decoder of a mapping may claim the message
		r.result = payload.Result{Updates: r.result.Updates[:0]}
		return mapping.Match{}, &r.result
	}
	match, matched := r.table.Match(m.Topic)
	r.message = payload.Message{
		Topic: m.Topic, Payload: m.Payload, From: m.From, Arrived: time.UnixMilli(m.Received),
		Match: match, Replayed: replayed, Published: time.UnixMilli(m.Received), Delay: m.Delay(),
	}
	if replayed {
		r.message.Arrived = time.Now()
	}
	clear(r.result.Updates)
	r.result = payload.Result{Updates: r.result.Updates[:0]}
	for _, l := range r.listeners {
		l.Listen(&r.message, &r.result)
	}
	if !matched && len(r.result.Updates) > 0 {
		return mapping.Match{Type: r.result.Updates[0].Type, Role: mapping.Metadata}, &r.result
	}
	if matched {
		// The server's own messages, such as alarms, are no events of a device.
		decoded := match.Role != mapping.Commands && match.Role != mapping.Replies && match.Role != mapping.State && match.Role != mapping.Ignore
		if decoded && m.From.Kind != auth.System {
			r.decodeMatched(m, match)
			if d, ok := r.decoders[match.Type].(payload.Dependent); ok && !replayed && d.Declares(&r.message) {
				r.declared, r.unretained = true, r.unretained || !m.Retain
			}
			for _, d := range r.describers {
				d.Describe(&r.message, &r.result)
			}
		}
		return match, &r.result
	}
	for _, typ := range r.discoverers {
		r.decode(typ)
		if r.result.Claimed || len(r.result.Updates) > 0 || len(r.result.Problems) > 0 {
			return mapping.Match{Type: typ}, &r.result
		}
	}
	if m.From.Kind != auth.System && len(m.Payload) > 0 {
		r.reportNearMiss(m.Topic)
	}
	return mapping.Match{}, &r.result
}

// routeAs is route with the meanings and the decoder of typ, if that shares the message's topic.
func (r *router) routeAs(typ string, m *engine.Message, replayed bool) (mapping.Match, *payload.Result) {
	r.as = typ
	defer func() { r.as = "" }()
	return r.route(m, replayed)
}

// readAs returns a match with the type whose settings read the current message.
func (r *router) readAs(match mapping.Match) mapping.Match {
	if r.as != "" && r.table.First(r.as) == match.Type {
		match.Type = r.as
	}
	return match
}

// decodeMatched is decode for a message on a type's own topic, whose payload may be binary.
func (r *router) decodeMatched(m *engine.Message, match mapping.Match) {
	var err error
	r.message.Payload, err = r.table.DecodeMatch(r.readAs(match), m.Payload, m.Retain)
	if err == nil {
		r.decode(match.Type)
		return
	}
	first := len(r.result.Updates)
	if r.table.PresetOf(match.Type) != "" {
		r.decode(match.Type) // an uplink still has the radio's readings
	} else {
		r.result.Updates = append(r.result.Updates, payload.Update{Device: match.Device, Presence: payload.Online})
	}
	if len(r.result.Updates) > first {
		e := &r.result.Updates[first].Event
		delete(e.Problems, payload.KindNoCodec)
		e.ReportUndecoded(r.readAs(match).Type, errs.Message(err), m.Payload, m.Received)
	}
}

// decode gives the current message to the decoder of a type.
func (r *router) decode(typ string) {
	as := r.readAs(mapping.Match{Type: typ}).Type
	r.message.Type, r.message.Meanings = as, r.meanings[as]
	r.message.TimeField, r.message.Decoder = r.table.Of(as).TimeField, r.table.DecoderOf(r.readAs(r.message.Match))
	r.message.WrongClock = r.message.TimeField == reading.NoTimeField
	r.decoders[typ].Decode(&r.message, &r.result)
}

// reportNearMiss says how to map a topic that nearly fits a preset.
func (r *router) reportNearMiss(name topic.Name) {
	miss, ok := r.table.NearMiss(name)
	if !ok {
		return
	}
	kind := kindNearMiss + miss.Filter.String()
	if r.advice[kind] == "" {
		r.advice[kind] = r.table.Advice(miss, name)
	}
	r.result.Hints = append(r.result.Hints, payload.Hint{Type: miss.Type, Kind: kind, Text: r.advice[kind]})
}
