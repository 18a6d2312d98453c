package mapper

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	// maxChanges bounds the devices that one batch writes, so that its transaction delays no revocation.
	maxChanges = 100
	// maxObservations limits the presence observations of a batch that has no readings.
	maxObservations = 20_000
	// maxObservedTopics is how many of a device's topics are remembered as known to presence.
	maxObservedTopics = 16
)

// An Event holds readings of a device that exists once the batch is committed.
type Event struct {
	Source  string // TYPE:ID
	Deleted bool   // it has waited in the queue while its device was deleted
	reading.Event
}

// A Problem is something that the organisation is to be told.
type Problem struct {
	Subject, Kind string
	reading.Problem
}

// A Stream applies an organisation's mappings to its messages. It works in batches: Begin, Read
// for each message, then Commit. After an error, the next batch must have the same messages.
// One goroutine uses it at a time. A nil Stream maps nothing.
type Stream struct {
	s      *Service
	org    auth.OrgID
	table  *mapping.Table
	adopt  map[string]int64 // by type, when its mapping was set if that is new
	router *router          // nil until the first batch

	directory directory
	units     announcedUnits // that decoders have announced, by channel

	// Of the current batch.
	events       []Event
	observations []presence.Observation
	requests     []payload.Request
	problems     map[[2]string]Problem // by subject and kind
}

// Stream returns a Stream for the mappings in table.
func (s *Service) Stream(org auth.OrgID, table *mapping.Table) *Stream {
	st := &Stream{
		s: s, org: org, table: table, adopt: map[string]int64{},
		directory: directory{s: s, org: org, table: table},
		units:     announcedUnits{}, problems: map[[2]string]Problem{},
	}
	for _, typ := range table.Mapped() {
		st.adopt[typ] = s.takeAdoption(org, typ)
	}
	return st
}

// Begin starts a batch. The first one brings the decoders up to date with the retained messages.
func (st *Stream) Begin(ctx context.Context) error {
	if st == nil {
		return nil
	}
	for _, x := range st.observations {
		x.Steady.Store(false) // their batch has failed, so presence has not seen them
	}
	st.reset()
	clear(st.problems)
	channels, err := st.s.Devices.Limit(ctx, st.org, quota.OrgHistoryChannels)
	if err != nil {
		return err
	}
	if st.directory.known, err = st.s.Devices.MappedDevices(ctx, st.org); err != nil {
		return err
	}
	if st.router != nil {
		st.router.room.ChannelLimit, st.router.declared = channels, false
		return nil
	}
	states, err := st.directory.states(ctx)
	if err != nil {
		return err
	}
	st.router = newRouter(st.org, st.table, states)
	st.router.room.ChannelLimit = channels
	if err := st.replay(ctx); err != nil {
		st.router = nil
		return err
	}
	return nil
}

func (st *Stream) reset() {
	st.observations, st.requests = st.observations[:0], nil
	st.directory.begin()
}

// replay reads the retained messages: metadata first, because that says what others mean.
func (st *Stream) replay(ctx context.Context) error {
	for _, filters := range [][]string{st.table.MetadataFilters(), st.table.Filters()} {
		for _, text := range filters {
			if err := st.replayFilter(ctx, text); err != nil {
				return err
			}
		}
	}
	return st.Commit(ctx)
}

func (st *Stream) replayFilter(ctx context.Context, text string) error {
	filter, err := topic.ParseFilter(text)
	if err != nil {
		return err
	}
	for m, err := range st.s.Engine.Retained(ctx, st.org, filter) {
		if err != nil {
			return err
		}
		_, err = st.read(ctx, m, true)
		if err == nil && st.Full() {
			err = st.Commit(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Read returns the events in a message, which are valid until the next call. It reports whether
// the message belongs to a type, so that it is not to be recorded by its topic.
func (st *Stream) Read(ctx context.Context, m *engine.Message, meanings reading.TypeMeanings) (events []Event, mapped bool, err error) {
	if st == nil {
		return nil, false, nil
	}
	st.router.meanings = meanings
	typ, err := st.read(ctx, m, false)
	if typ == "" && err == nil && st.table.IsStandard(m.Topic) {
		err = st.directory.noteStandardSender(ctx, m)
	}
	if typ == "" || err != nil {
		return nil, false, err
	}
	return st.events, !st.table.Of(typ).Adopts(), nil
}

// ReadReplayed is Read for a message that is marked as replayed, and so has no events. An imported one is
// new to the decoders, which may need it to read others.
func (st *Stream) ReadReplayed(ctx context.Context, m *engine.Message) error {
	if st == nil || !isImported(m) {
		return nil
	}
	_, err := st.read(ctx, m, true)
	return err
}

// isImported reports whether a message came with an import. Other replays are those of bridges, which are not people.
func isImported(m *engine.Message) bool { return m.Replayed && m.From.Kind == auth.Person }

// adopts reports whether a retained message may register a device of a type.
func (st *Stream) adopts(typ string, m *engine.Message) bool {
	if isImported(m) {
		// An import has brought the devices of its own mappings. Any others had been deleted.
		return st.adopt[typ] > m.Received
	}
	return st.adopt[typ] > 0 || st.table.Of(typ).Adopts()
}

// read applies a message, and returns the type that it belongs to, or "".
func (st *Stream) read(ctx context.Context, m *engine.Message, replayed bool) (string, error) {
	st.events = st.events[:0]
	match, result, err := st.directory.route(ctx, st.router, m, replayed)
	if err != nil {
		return "", err
	}
	for i := range result.Updates {
		if err := st.apply(ctx, m, match.Type, &result.Updates[i], replayed); err != nil {
			return "", err
		}
	}
	if replayed {
		return match.Type, nil
	}
	st.reportAll(match.Type, result)
	st.requests = append(st.requests, result.Requests...)
	return match.Type, nil
}

// apply does what an update from the decoder of a type says.
func (st *Stream) apply(ctx context.Context, m *engine.Message, typ string, u *payload.Update, replayed bool) error {
	key := deviceKey{typ, u.Device}
	if u.Type != "" {
		key.typ = u.Type
	}
	key, deleted, err := st.ofDeletedAmong(ctx, key, m.Received)
	if err != nil {
		return err
	}
	if deleted && !replayed {
		// Only its readings count: it must not register the device again.
		if len(u.Event.Values) > 0 {
			st.events = append(st.events, Event{Source: sourceOf(st.table, key), Deleted: true, Event: u.Event})
		}
		return nil
	}
	st.units.add(key, u.Units, &st.router.room)
	registers := st.table.First(key.typ) == typ && u.Presence != payload.Offline && !deleted && (!replayed || st.adopts(key.typ, m))
	d, refused, err := st.directory.find(ctx, key, newDevice{m.From, u}, registers)
	if err != nil {
		return err
	}
	if registers && refused.kind != "" {
		problem := reading.Problem{Text: refused.explain(key.typ, m.Topic)}
		if d == nil {
			problem.Lost = 1
		}
		st.report(key.typ, refused.kind, problem)
	}
	if d == nil {
		return nil
	}
	if deleted {
		return nil // a deleted device's retained message says nothing about its successor
	}
	counts, err := st.counts(ctx, d, m, u, replayed)
	if err != nil || !counts {
		return err
	}
	if err := st.dropInfoOfDeleted(ctx, key, u); err != nil {
		return err
	}
	before := d.info
	st.directory.describe(d, u.Info, u.State)
	if other := st.directory.fittingType(d, before); other != "" {
		why := refusal{kind: kindLateModel, device: d.principal.ID, key: other}
		st.report(d.key.typ, why.kind, reading.Problem{Text: why.explain(d.key.typ, m.Topic)})
	}
	if u.Presence != payload.Unchanged {
		st.observe(d, m, u.Presence == payload.Offline, replayed)
	}
	if !replayed && (len(u.Event.Values) > 0 || len(u.Event.Problems) > 0 || len(u.Event.Failed) > 0) {
		u.Event.Announce(st.units[d.key])
		st.events = append(st.events, Event{Source: d.principal.ID, Event: u.Event})
	}
	return nil
}

// observe queues an observation of the device for presence, unless it would change nothing.
func (st *Stream) observe(d *device, m *engine.Message, offline, replayed bool) {
	name := m.Topic.String()
	known := slices.Contains(d.topics, name)
	if known && !offline && !d.saidOffline && d.steady.Load() {
		return
	}
	if !known {
		d.topics = append(d.topics[max(len(d.topics)+1-maxObservedTopics, 0):], strings.Clone(name))
	}
	d.saidOffline = offline
	st.observations = append(st.observations, presence.Observation{
		Device: d.principal, Created: d.created, From: m.From, Topic: name, At: st.router.message.Arrived,
		Offline: offline, Replayed: replayed, OfflineAfter: st.table.Of(d.key.typ).OfflineAfter, Steady: d,
	})
}

func (st *Stream) reportAll(typ string, result *payload.Result) {
	for kind, p := range result.Problems {
		st.report(typ, kind, p)
	}
	for _, hint := range result.Hints {
		st.report(hint.Type, hint.Kind, reading.Problem{Text: hint.Text})
	}
}

func (st *Stream) report(typ, kind string, p reading.Problem) {
	key := [2]string{"type " + typ, kind}
	if earlier, ok := st.problems[key]; ok {
		p.Text, p.Lost = earlier.Text, earlier.Lost+p.Lost
	}
	st.problems[key] = Problem{Subject: key[0], Kind: kind, Problem: p}
}

// Declared reports whether the current batch has a message that may change what other events mean.
func (st *Stream) Declared() bool { return st != nil && st.router.declared }

// Replayable reports whether a new Stream could read the same events. It would know only the retained declarations.
func (st *Stream) Replayable() bool { return st == nil || !st.router.unretained }

// Full reports whether the batch should end.
func (st *Stream) Full() bool {
	return st != nil && (len(st.directory.changed) >= maxChanges || len(st.observations) >= maxObservations)
}

// Commit registers and describes the batch's devices. Then it reports to presence which devices
// are online, and publishes the messages that the decoders have asked for.
func (st *Stream) Commit(ctx context.Context) error {
	if st == nil {
		return nil
	}
	if err := st.directory.commit(ctx); err != nil {
		return err
	}
	if len(st.observations) > 0 && st.s.RecordSeen != nil {
		st.s.RecordSeen(st.observations)
	}
	for _, r := range st.requests {
		st.publish(ctx, r)
	}
	st.reset()
	return nil
}

func (st *Stream) publish(ctx context.Context, r payload.Request) {
	report := func(err error) {
		if err != nil {
			st.s.Log.Warn("a mapping's request to a device was not sent", "org", string(st.org), "err", err)
		}
	}
	name, err := topic.ParseName(r.Topic)
	if err != nil {
		report(err)
		return
	}
	from := auth.Principal{Org: st.org, Kind: auth.System, ID: "mapping"}
	st.s.Engine.Publish(ctx, &engine.Message{Org: st.org, Topic: name, Payload: r.Payload, From: from}, report)
}

// Problems returns what went wrong in the batch that was committed last, once.
func (st *Stream) Problems() []Problem {
	if st == nil {
		return nil
	}
	var all []Problem
	for _, p := range st.problems {
		all = append(all, p)
	}
	clear(st.problems)
	return all
}
