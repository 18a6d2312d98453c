package route

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A stage decides about the messages of a route. One goroutine uses it at a time.
type stage struct {
	org      auth.OrgID
	id, name string // of the route
	plan     *plan
	rights   *rights
	refused  func(refusal.Refusal) // nil in a trial

	schemas  *eventschema.Set      // only on the way to a topic
	viewer   *mapper.Viewer        // only if the route needs readings, and a type has a preset
	meanings reading.TypeMeanings  // only if it needs readings
	topics   map[string]topicFacts // cache
	computed computedState
	recorded recordedState

	// Only for records.
	types      []string
	findType   func(mapping.Match) (string, error) // of a device whose topics are shared
	readDevice func(typ, id string) (records.Device, error)
}

// topicFacts are derived from a message's topic.
type topicFacts struct {
	name     topic.Name
	received bool          // the route may receive it
	match    mapping.Match // zero if it is no device's
	err      error         // why the type of that device is not known
}

// prepare readies a stage for a batch, with the owner's present rights. It keeps the compiled schemas,
// and the decoders' state from earlier batches, unless the device types have changed.
// After an error the stage is unchanged, because the worker of another partition may be about to use it.
func (s *Service) prepare(ctx context.Context, st *stage, r *rights) error {
	types, err := s.typeFacts(ctx, st.org, st.plan)
	if err != nil {
		return outage.Wrap(err)
	}
	if st.plan.inbound != nil {
		if err := s.prepareKeys(ctx, st); err != nil {
			return outage.Wrap(err)
		}
	}
	viewer := st.viewer
	if st.rights == nil || !st.rights.table.Equal(r.table) {
		viewer = nil
	}
	if viewer == nil && st.plan.needsDecoders(r.table) {
		viewer, err = s.cfg.Viewer(ctx, st.org, r.table)
		if err != nil {
			return outage.Wrap(err)
		}
	}
	if err := st.use(r, types); err != nil {
		return err
	}
	st.findType = func(match mapping.Match) (string, error) {
		typ, _, err := records.FindType(ctx, s.cfg.DB, st.org, r.table, match.Type, match.Device)
		return typ, outage.Wrap(err)
	}
	st.viewer = viewer
	if viewer != nil {
		viewer.SetMeanings(st.meanings)
	}
	return nil
}

// typeFacts are the settings of an organisation's device types that a route needs.
type typeFacts struct {
	Schemas  eventschema.Spec
	Meanings reading.TypeMeanings
}

func (s *Service) typeFacts(ctx context.Context, org auth.OrgID, p *plan) (t typeFacts, err error) {
	switch {
	case p.topic != nil:
		t.Schemas, err = s.cfg.Schemas(ctx, org)
	case p.needsReadings():
		t.Meanings, err = s.cfg.Meanings(ctx, org)
	}
	return t, err
}

// use makes the stage decide with these rights and types from now on.
func (s *stage) use(r *rights, types typeFacts) error {
	if s.plan.topic != nil && (s.schemas == nil || s.schemas.Digest() != types.Schemas.Digest) {
		schemas, err := eventschema.NewSet(types.Schemas)
		if err != nil {
			return outage.Wrap(err)
		}
		s.schemas = schemas
	}
	s.rights, s.meanings, s.topics = r, types.Meanings, map[string]topicFacts{}
	return nil
}

func (s *stage) factsOf(text string) topicFacts {
	facts, ok := s.topics[text]
	if ok {
		return facts
	}
	name, err := topic.ParseName(text)
	if err == nil {
		facts = topicFacts{name: name, received: s.rights.receives(name), match: deviceOf(s.rights.table, name)}
	}
	if facts.received && s.rights.table.Shares(facts.match.Type) {
		facts.match.Type, facts.err = s.findType(facts.match)
	}
	s.topics[text] = facts
	return facts
}

// factsFor is factsOf for one message, which may be from before its device changed groups or its device's id was reused.
func (s *stage) factsFor(in *delivery.Input) topicFacts {
	facts := s.factsOf(in.Topic)
	switch arrived := in.Queued(); {
	case s.rights.movedSince(facts, arrived):
		facts.received = s.rights.receivedThen(s.rights.moved.parts, facts, arrived)
	case facts.received && !s.rights.predates(facts.name, arrived):
		return facts
	default:
		facts.received = s.rights.receivedThen(s.rights.former, facts, arrived)
	}
	if facts.received && s.rights.table.Shares(facts.match.Type) {
		facts.match.Type, facts.err = s.findType(facts.match)
	}
	return facts
}

var notReceived = delivery.Outcome{Verdict: delivery.Filter, Reason: "this topic is beyond the route's devices or permissions"}

var onlyReplayed = delivery.Outcome{Verdict: delivery.Filter, Reason: "a bridge has only sent this retained message again"}

// decide is a delivery.Stage.
func (s *stage) decide(in *delivery.Input) delivery.Outcome {
	m := in.Message()
	var facts topicFacts
	if s.plan.inbound != nil {
		m.Type, m.Device = s.deviceInKey(string(in.Key), in.Topic)
	} else {
		facts = s.factsFor(in)
		if !facts.received {
			return notReceived
		}
		if facts.err != nil {
			return rejected(facts.err)
		}
		m.Type, m.Device = facts.match.Type, facts.match.Device
		m.Payload = s.rights.payload(in.From, facts.name, m.Payload)
	}
	if in.Replayed && (s.plan.needsReadings() || s.plan.topic != nil) {
		return onlyReplayed // republished, it would count as a new reading
	}
	decoded, isDecoded := s.decode(in, facts) // before the condition, because a decoder learns from every message
	document, undecodable := s.documentOf(in, m.Payload, facts)
	revisions := s.plan.revisionsOf(in)
	programs := []program{s.plan.program}
	if len(revisions) > 0 {
		programs = s.plan.programsOf(revisions)
	}
	passed, err := runAny(programs, &m, document, undecodable)
	if err != nil {
		return rejected(err)
	}
	if passed == nil {
		return delivery.Outcome{Verdict: delivery.Filter, Reason: "the condition does not hold"}
	}
	transformed := passed.transform != nil
	var stated time.Time // by the device, before the transformation
	if transformed && (s.plan.topic != nil || s.plan.needsReadings()) {
		stated = s.timeOfEvent(m.Time, document, decoded, facts)
	}
	if s.plan.topic != nil {
		if !stated.IsZero() && stated.Before(m.Time) {
			m.Time = stated
		}
		return s.toTopic(in, m)
	}
	if isDecoded && !transformed {
		return keepRaw(s.withDecoded(m, decoded), revisions)
	}
	if transformed {
		document = m.Payload
	} else if undecodable != nil && s.plan.needsReadings() {
		return rejected(undecodable)
	}
	outcome := s.toRemote(in, m, document, facts, transformed)
	if !stated.IsZero() {
		inheritTime(outcome.Message.Readings, stated)
	}
	return keepRaw(outcome, revisions)
}

// documentOf returns a payload as its type's decoder reads it, if the route looks into payloads.
func (s *stage) documentOf(in *delivery.Input, payload []byte, facts topicFacts) ([]byte, error) {
	if s.plan.program == (program{}) && len(s.plan.earlier) == 0 && !s.plan.needsReadings() {
		return payload, nil
	}
	return s.rights.table.DecodeMatch(facts.match, payload, in.Retain)
}

// waiting is the outcome of a message that needs the history while that cannot answer.
func waiting(err error) delivery.Outcome {
	return delivery.Outcome{Verdict: delivery.Wait, Reason: errs.Message(err)}
}

func rejected(err error) delivery.Outcome {
	return delivery.Outcome{Verdict: delivery.Reject, Reason: errs.Message(err)}
}

func (s *stage) toTopic(in *delivery.Input, m destination.Message) delivery.Outcome {
	if !in.Expires.IsZero() && time.Now().After(in.Expires) {
		return delivery.Outcome{Verdict: delivery.Expire, Reason: "the message has expired"}
	}
	deviceName, err := s.deviceName(m)
	if err != nil {
		return rejected(err)
	}
	name, err := s.plan.topic.fill(m.Type, m.Device, deviceName, m.Topic)
	if err != nil {
		return rejected(err)
	}
	if err := s.rights.checkPublish(name); err != nil {
		return rejected(err)
	}
	if len(m.Payload) > maxPayload {
		return rejected(errs.E(errs.Invalid, "the payload has more than the %d bytes that a route can publish", maxPayload))
	}
	if err := checkProperties(m.Properties); err != nil {
		return rejected(err)
	}
	var derived bool
	m.User, derived, err = addHop(in, s.id)
	if err != nil {
		return rejected(err)
	}
	// The server derives states and alarms from events, and gives them no properties by which a loop would show.
	if _, isEvent := s.rights.table.Event(name); isEvent && derived {
		return rejected(errs.E(errs.Invalid, "a state or an alarm cannot become a device's event, because that could loop"))
	}
	if err := s.checkSchema(name, m.Payload); err != nil {
		return rejected(err)
	}
	m.Topic, m.Expires = name.String(), in.Expires
	return delivery.Outcome{Message: m}
}

func (s *stage) toRemote(in *delivery.Input, m destination.Message, document []byte, facts topicFacts, transformed bool) delivery.Outcome {
	if s.plan.outbound.kind.NewSource != nil { // another route could read it back
		var err error
		m.User, _, err = addHop(in, s.id)
		if err != nil {
			return rejected(err)
		}
	}
	if s.plan.needsReadings() {
		return s.withReadings(m, document, facts, transformed)
	}
	return delivery.Outcome{Message: m}
}

// checkSchema validates an event that the route publishes. It returns an error if the event's type refuses it.
func (s *stage) checkSchema(name topic.Name, payload []byte) error {
	schema := s.schemas.For(name)
	if schema == nil {
		return nil
	}
	err := schema.Validate(payload)
	if err == nil || schema.Refuse {
		return err
	}
	if s.refused == nil {
		return nil
	}
	owner := s.rights.who
	owner.Org = s.org
	s.refused(refusal.Refusal{
		Org: string(s.org), Principal: owner.String(), Client: "route " + s.name, Action: auth.Publish.String(), Topic: name.String(),
		Reason: "accepted, but " + errs.Message(err), Schema: schema.Type, Accepted: true,
	})
	return nil
}
