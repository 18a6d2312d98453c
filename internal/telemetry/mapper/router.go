package mapper

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
)

// A router gives each message to the decoder of its type. It does no I/O.
type router struct {
	table       *mapping.Table
	decoders    map[string]payload.Decoder
	discoverers []string // the types that see topics without a template
	describers  []payload.Describer

	message payload.Message // reused, like result
	result  payload.Result
}

// newRouter returns a router whose decoders begin with states, by type and device name.
func newRouter(org auth.OrgID, table *mapping.Table, states map[string]map[string]string) *router {
	r := &router{table: table, decoders: map[string]payload.Decoder{}}
	for _, typ := range table.Mapped() {
		m := table.Of(typ)
		r.decoders[typ] = payload.New(payload.Config{Org: org, Type: typ, Mapping: m, Table: table, States: states[typ]})
		if preset, _ := mapping.PresetNamed(m.Preset); preset.Discovers {
			r.discoverers = append(r.discoverers, typ)
		}
		if d, ok := r.decoders[typ].(payload.Describer); ok {
			r.describers = append(r.describers, d)
		}
	}
	return r
}

// route returns what a message means, which is valid until the next call. The type in the
// match is empty if the message belongs to none.
func (r *router) route(m *engine.Message, replayed bool) (mapping.Match, *payload.Result) {
	match, matched := r.table.Match(m.Topic)
	r.message = payload.Message{
		Topic: m.Topic, Payload: m.Payload, From: m.From, Arrived: time.UnixMilli(m.Received),
		Match: match, Replayed: replayed, Published: time.UnixMilli(m.Received),
	}
	if replayed {
		r.message.Arrived = time.Now()
	}
	clear(r.result.Updates)
	r.result = payload.Result{Updates: r.result.Updates[:0]}
	if matched {
		// The server's own messages, such as alarms, are no events of a device.
		decoded := match.Role != mapping.Commands && match.Role != mapping.Replies && match.Role != mapping.State && match.Role != mapping.Ignore
		if decoded && m.From.Kind != auth.System {
			r.decoders[match.Type].Decode(&r.message, &r.result)
			for _, d := range r.describers {
				d.Describe(&r.message, &r.result)
			}
		}
		return match, &r.result
	}
	for _, typ := range r.discoverers {
		r.decoders[typ].Decode(&r.message, &r.result)
		if r.result.Claimed || len(r.result.Updates) > 0 || len(r.result.Problems) > 0 {
			return mapping.Match{Type: typ}, &r.result
		}
	}
	return mapping.Match{}, &r.result
}
