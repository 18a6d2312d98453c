package mapper

import (
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Divisible reports whether each partition can have a Relay. That needs a key that keeps each device's topics together,
// and mappings without a preset, because a preset's decoder would combine the topics of all partitions.
func Divisible(table *mapping.Table, layout engine.Layout) bool {
	for _, typ := range table.Mapped() {
		m := table.Of(typ)
		if m.Preset != "" {
			return false
		}
		if !keepsTogether(layout, slices.Concat(m.Events, m.Presence)) {
			return false
		}
	}
	return true
}

// keepsTogether reports whether all templates have the same key, in which only the device varies.
func keepsTogether(layout engine.Layout, templates []string) bool {
	keys := map[string]bool{}
	for _, template := range templates {
		for i := range strings.Count(template, "{device}") { // the levels of one name differ
			template = strings.Replace(template, "{device}", "\x00"+strconv.Itoa(i), 1)
		}
		key, found := layout.KeyOf(template)
		if !found || strings.ContainsAny(key, "{+#") || strings.Contains(template, "{device...}") {
			return false
		}
		keys[key] = true
	}
	return len(keys) <= 1
}

// A Relay applies mappings on the leader of a partition. It decodes all messages there, and mentions to a Registrar
// only those that can register a device or change its presence. One goroutine uses it at a time.
type Relay struct {
	stream    Stream // for its router and its problems
	deletions uint64
	settled   map[DeviceRef]settledDevice
	verdicts  map[*engine.Message]Verdict // of the last Prepare
}

type settledDevice struct {
	source string
	from   auth.Principal
	topics []string // at most maxObservedTopics
}

// NewRelay returns a Relay for a table that is Divisible, or nil if that has no mappings.
func NewRelay(org auth.OrgID, table *mapping.Table) *Relay {
	if len(table.Mapped()) == 0 {
		return nil
	}
	return &Relay{
		stream:  Stream{table: table, router: newRouter(org, table, nil), problems: map[[2]string]Problem{}},
		settled: map[DeviceRef]settledDevice{}, verdicts: map[*engine.Message]Verdict{},
	}
}

// Begin starts a batch, with a Recall from after its messages have arrived.
func (r *Relay) Begin(recall Recall) {
	clear(r.stream.problems)
	if recall.Deletions != r.deletions {
		r.deletions = recall.Deletions
		clear(r.settled)
	}
	for _, device := range recall.Devices {
		delete(r.settled, device)
	}
}

// Prepare finds the devices of the messages that Read gets next. ask forwards to Registrar.Answer.
func (r *Relay) Prepare(messages []*engine.Message, ask func([]Mention) ([]Verdict, error)) error {
	clear(r.verdicts)
	var mentions []Mention
	var asked []*engine.Message
	for _, m := range messages {
		x := r.mentionOf(m)
		known := r.settled[x.Device]
		switch {
		case x.Presence == payload.Unchanged:
			continue
		case x.Presence == payload.Offline:
			delete(r.settled, x.Device)
		case known.from == x.From && slices.Contains(known.topics, x.Topic):
			r.verdicts[m] = Verdict{Source: known.source}
			continue
		}
		mentions, asked = append(mentions, x), append(asked, m)
	}
	if len(mentions) == 0 {
		return nil
	}
	verdicts, err := ask(mentions)
	if err != nil {
		return err
	}
	for i, v := range verdicts {
		r.verdicts[asked[i]] = v
		r.remember(mentions[i], v)
	}
	return nil
}

// mentionOf says what the decoder will find in a message, without parsing an event.
func (r *Relay) mentionOf(m *engine.Message) Mention {
	match, matched := r.stream.table.Match(m.Topic)
	x := Mention{Device: DeviceRef{match.Type, match.Device}, Topic: m.Topic.String(), From: m.From, Received: m.Received, Presence: payload.Unchanged}
	switch {
	case !matched || match.IsStandard() || m.From.Kind == auth.System || m.Replayed:
	case len(m.Payload) == 0 && (m.Retain || !r.stream.table.Decodes(match)):
	case match.Role == mapping.Events:
		x.Presence = payload.Online
	case match.Role == mapping.Presence:
		if _, result := r.stream.router.route(m, false); len(result.Updates) > 0 {
			x.Presence = result.Updates[0].Presence
		}
	}
	return x
}

func (r *Relay) remember(x Mention, v Verdict) {
	known, found := r.settled[x.Device]
	if !v.Settled || !found && len(r.settled) >= maxCached {
		delete(r.settled, x.Device)
		return
	}
	if known.from != x.From || known.source != v.Source {
		known = settledDevice{source: v.Source, from: x.From}
	}
	if !slices.Contains(known.topics, x.Topic) {
		known.topics = append(known.topics[max(len(known.topics)+1-maxObservedTopics, 0):], strings.Clone(x.Topic))
	}
	r.settled[DeviceRef{x.Device.Type, strings.Clone(x.Device.Name)}] = known
}

// Read is Stream.Read for a message of the last Prepare.
func (r *Relay) Read(m *engine.Message, meanings reading.TypeMeanings) (events []Event, mapped bool) {
	st := &r.stream
	st.router.meanings = meanings
	match, result := st.router.route(m, false)
	st.reportAll(match.Type, result)
	st.events = st.events[:0]
	if v := r.verdicts[m]; v.Source != "" {
		for i := range result.Updates {
			st.events = append(st.events, Event{Source: v.Source, Deleted: v.Deleted, Event: result.Updates[i].Event})
		}
	}
	return st.events, match.Type != ""
}

// Problems is as in Stream.
func (r *Relay) Problems() []Problem { return r.stream.Problems() }
