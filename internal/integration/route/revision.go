package route

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// This file keeps an edit from discarding the backlog. A route remembers its earlier conditions and transformations while
// messages from their time may wait. The present ones are tried first on such a message, so that a repair applies to it. If they
// leave it out or fail, the message is handled as it would have been without the edit.

// The values of Change.Backlog, besides the empty default.
const (
	KeepBacklog  = "keep"  // waiting messages do not get the new condition and transformation
	ApplyBacklog = "apply" // they get only those, and so may be left out
)

// maxRevisions bounds the expressions that one waiting message may cost.
const maxRevisions = 100

// A revision records how a route handled messages before an edit. It is stored.
type revision struct {
	Until     int64  `json:"until"` // when the edit was made, in Unix milliseconds
	Where     string `json:"where,omitempty"`
	Transform string `json:"transform,omitempty"`
	Raw       bool   `json:"raw,omitempty"`  // it also delivered messages without readings
	Kept      bool   `json:"kept,omitempty"` // later expressions are not for its messages

	program program
}

// revise returns the revisions of a route that is edited at a time.
func (s *Service) revise(ctx context.Context, r *record, before, after *plan, choice string, at time.Time) ([]revision, error) {
	if choice == ApplyBacklog || before.inbound != nil { // Kafka keeps its records, and their times are their producers'
		return nil, nil
	}
	all := slices.Clone(r.Earlier)
	if oldest, known := s.cfg.Runner.Oldest(ctx, r.key); known {
		all = slices.DeleteFunc(all, func(old revision) bool { return old.Until < oldest.UnixMilli() })
	}
	sameProgram := before.spec.Where == after.spec.Where && before.spec.Transform == after.spec.Transform
	if !sameProgram || after.needsReadings() && !before.needsReadings() {
		all = append(all, revision{Until: at.UnixMilli(), Where: before.spec.Where, Transform: before.spec.Transform, Raw: !before.needsReadings()})
	}
	if len(all) > maxRevisions {
		return nil, errs.E(errs.Conflict, "the route was changed %d times while its oldest message waited; "+
			"let it deliver first, or give the waiting messages only the new settings with --backlog %s", maxRevisions, ApplyBacklog)
	}
	if choice == KeepBacklog && len(all) > 0 {
		all[len(all)-1].Kept = true
	}
	return all, nil
}

// setRevisions compiles a route's revisions into its plan.
func (p *plan) setRevisions(all []revision) (err error) {
	p.earlier = slices.Clone(all)
	for i := range p.earlier {
		old := &p.earlier[i]
		old.program, err = compile(old.Where, old.Transform)
		if err != nil {
			return err
		}
	}
	return nil
}

// revisionsOf returns the revisions since a message arrived, oldest first. A retried message uses only the present definition.
func (p *plan) revisionsOf(in *delivery.Input) []revision {
	if len(p.earlier) == 0 || in.IsRetried() {
		return nil
	}
	first := slices.IndexFunc(p.earlier, func(old revision) bool { return old.Until >= in.Queued().UnixMilli() })
	if first < 0 {
		return nil
	}
	return p.earlier[first:]
}

// programsOf returns the programs for a message with these revisions, in the order in which they are tried.
func (p *plan) programsOf(revisions []revision) []program {
	var all []program
	for _, old := range revisions {
		all = append(all, old.program)
		if old.Kept {
			slices.Reverse(all)
			return all
		}
	}
	all = append(all, p.program)
	slices.Reverse(all)
	return all
}

// runAny runs the first program that passes a message, and returns it. If none does, it returns the first error, if there is one.
func runAny(programs []program, m *destination.Message, decoded []byte, undecodable error) (passed *program, failure error) {
	var fallback *program // the first that has found none of its fields, which is for other messages
	var empty destination.Message
	for i := range programs {
		result := *m
		passes, err := programs[i].runOn(&result, decoded, undecodable)
		findsNothing := programs[i].transform != nil && string(result.Payload) == "{}" && i < len(programs)-1
		if err == nil && passes && findsNothing && fallback == nil {
			fallback, empty = &programs[i], result
		}
		if err == nil && passes && !findsNothing {
			*m = result
			return &programs[i], nil
		}
		if failure == nil {
			failure = err
		}
	}
	if fallback != nil {
		*m = empty
		return fallback, nil
	}
	return nil, failure
}

// keepRaw fails a message that has no readings, rather than leaving it out, if the route would have delivered it before an edit.
func keepRaw(outcome delivery.Outcome, revisions []revision) delivery.Outcome {
	wasRaw := slices.ContainsFunc(revisions, func(old revision) bool { return old.Raw })
	if wasRaw && outcome.Verdict == delivery.Filter && outcome.Reason == noEvent.Reason {
		return delivery.Outcome{Verdict: delivery.Reject, Reason: "it was waiting when the route changed to readings, and has none"}
	}
	return outcome
}

// hasUntransformed reports whether some messages may keep their payload.
func (p *plan) hasUntransformed() bool {
	return p.program.transform == nil || slices.ContainsFunc(p.earlier, func(old revision) bool { return old.program.transform == nil })
}
