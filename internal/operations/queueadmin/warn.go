package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Warnings carries the engine's warnings to the Service.
type Warnings chan warning

type warning struct {
	engine.Queue
	kind engine.Warning
}

// NewWarnings returns room for more warnings than an organisation keeps alerts.
func NewWarnings() Warnings { return make(Warnings, 4096) }

// Add takes a warning without waiting. Beyond the room it is left out; List still
// shows the queue.
func (w Warnings) Add(q engine.Queue, kind engine.Warning) {
	select {
	case w <- warning{q, kind}:
	default:
	}
}

// Warn raises an alert for each warning until ctx ends.
func (s *Service) Warn(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case w := <-s.Warnings:
			a := s.alertOf(ctx, w)
			s.Log.Warn(a.Summary, "org", a.Org, "session", a.Subject)
			if err := s.Alerts.Raise(ctx, a); err != nil && ctx.Err() == nil {
				s.Log.Warn("cannot raise the alert about a queue", "org", a.Org, "err", err)
			}
		}
	}
}

// routeAlert is alert for the backlog of a route.
func (w warning) routeAlert() alert.Alert {
	a := alert.Alert{Org: w.Session.Owner.Org, Rule: "route.backlog", Subject: "route " + w.Session.Client}
	a.Summary = fmt.Sprintf("Its backlog is %d%% full (%d messages). At 100%% its oldest messages are dropped.", min(w.Percent(), 100), w.Messages)
	switch w.kind {
	case engine.AlmostFull:
		a.Rule = "route.full"
	case engine.Dropping:
		a.Rule = "route.dropped"
		a.Summary = "Its backlog is full and drops its oldest messages. keepmq route show counts them." + droppedWhen(w.Queue)
	}
	return a
}

// alertOf returns the alert for a warning.
func (s *Service) alertOf(ctx context.Context, w warning) alert.Alert {
	if w.Session.IsRoute() {
		return w.routeAlert()
	}
	if w.Divided {
		w.Queue = s.wholeQueue(ctx, w.Queue)
	}
	a := w.alert()
	if w.kind == engine.Dropping && w.DropOldest { // emptied, it would only fill again
		a.Summary += fmt.Sprintf(" If nobody needs the session: keepmq queue delete %s --org %s", ID(w.Queue), a.Org)
		return a
	}
	a.Summary += fmt.Sprintf(" To empty it: keepmq queue clear %s --org %s", ID(w.Queue), a.Org)
	if Policy(w.Queue) == "refuse" && w.Session.Owner.Kind != auth.System {
		a.Summary += " ; or to drop its oldest messages instead of refusing publishers: " + s.dropCommand(ctx, w.Session.Owner)
	}
	return a
}

// wholeQueue returns the sum of all parts of a session, whose ID is the one that commands take. If the session
// has ended or cannot be reached, the part will do.
func (s *Service) wholeQueue(ctx context.Context, part engine.Queue) engine.Queue {
	info, err := s.Engine.Inspect(ctx, part.Session.In(0))
	if err != nil || info.Queue.Dropped < part.Dropped {
		return part
	}
	info.Queue.Fullest = new(max(info.Queue.Percent(), part.Percent())) // it may have been read since the warning
	return info.Queue
}

// dropCommand returns the command that gives an owner's queues the policy drop_oldest. It names the
// layer of limits that decides, since a change of a wider one would have no effect.
func (s *Service) dropCommand(ctx context.Context, owner auth.Principal) string {
	layer, err := s.decidingLayer(ctx, owner)
	if err != nil {
		s.Log.Warn("cannot read the limits of a queue", "org", owner.Org, "err", err)
	}
	words := slices.Concat([]string{"keepmq", "limit", "set"}, layer, []string{"client.queue_full=drop_oldest", "--org", string(owner.Org)})
	return safetext.ShellWords(words...)
}

// decidingLayer returns the flags of keepmq limit set for the narrowest layer that sets an owner's
// client.queue_full. There are none for the organisation.
func (s *Service) decidingLayer(ctx context.Context, owner auth.Principal) ([]string, error) {
	client, err := s.OrgLimits.Client(ctx, owner)
	if err != nil {
		return nil, err
	}
	set, err := s.groupLimits(ctx, owner.Org, owner.LimitGroup())
	if err != nil {
		return nil, err
	}
	ofClient, ofGroup := client.Limits.Get(quota.ClientQueueFull) != 0, set.Type.Get(quota.ClientQueueFull) != 0
	switch {
	case ofClient && client.Bridge != "":
		return []string{"--bridge", client.Bridge}, nil
	case ofClient && owner.Kind == auth.User:
		return []string{"--user", owner.ID}, nil
	case ofClient:
		return []string{"--app", owner.ID}, nil
	case ofGroup && owner.Kind == auth.Application:
		return []string{"--all", "applications"}, nil
	case ofGroup:
		return []string{"--type", owner.LimitGroup()}, nil
	}
	return nil, nil
}

// alert describes the state of a client's queue, without the commands.
func (w warning) alert() alert.Alert {
	then := "publishers to its topics are refused"
	if w.DropOldest {
		then = "its oldest messages are dropped"
	} else if w.EndWhenFull {
		then = "the session ends"
	}
	a := alert.Alert{Org: w.Session.Owner.Org, Rule: "queue.half", Subject: subjectOf(w.Queue)}
	a.Summary = fmt.Sprintf("Its queue is %d%% full (%d messages). At 100%% %s.", min(w.Percent(), 100), w.Messages, then)
	switch w.kind {
	case engine.AlmostFull:
		a.Rule = "queue.full"
	case engine.Dropping:
		a.Rule = "queue.dropped"
		a.Summary = w.dropSummary()
	}
	return a
}

func subjectOf(q engine.Queue) string { return fmt.Sprintf("%s as %.100s", q.Session.Owner, Client(q)) }

// ResolveDrained resolves the alerts about queues that are gone, or have fallen as far as the engine needs to warn of them again.
func (s *Service) ResolveDrained(ctx context.Context) error {
	return errors.Join(s.Alerts.Recheck(ctx, s.filledTo(40), "queue.half"), s.Alerts.Recheck(ctx, s.filledTo(80), "queue.full"))
}

// filledTo returns a check for one call of Recheck. It reads each organisation's queues once.
func (s *Service) filledTo(percent int64) alert.Check {
	var org auth.OrgID
	var filled map[string]bool
	var err error
	return func(ctx context.Context, a alert.Alert) (bool, error) {
		if a.Org != org {
			org, filled = a.Org, map[string]bool{}
			err = s.Engine.EachQueue(ctx, org, func(q engine.Queue) {
				if q.Percent() >= percent {
					filled[alert.StoredSubject(subjectOf(q))] = true
				}
			})
		}
		return filled[a.Subject], err
	}
}

// resolveAlerts resolves the alerts about queues that are deleted. A failure leaves them to the owner.
func (s *Service) resolveAlerts(ctx context.Context, deleted ...engine.Queue) {
	var all []alert.Alert
	for _, q := range deleted {
		if q.Dropped == 0 && q.Percent() < 50 {
			continue
		}
		for _, rule := range []string{"queue.half", "queue.full", "queue.dropped"} {
			all = append(all, alert.Alert{Org: q.Session.Owner.Org, Rule: rule, Subject: subjectOf(q)})
		}
	}
	if err := s.Alerts.Resolve(ctx, all...); err != nil {
		s.Log.Warn("cannot resolve the alerts about deleted queues", "err", err)
	}
}

// dropSummary says how many messages a queue has dropped, from when, and why.
func (w warning) dropSummary() string {
	what := "Its queue has dropped its oldest messages, %d so far, because it or the organisation's queues were full."
	if !w.DropOldest {
		what = "Its queue has dropped messages for lack of room, %d so far. A will, an alarm message or a desired state is dropped beyond twice its limit."
	}
	return fmt.Sprintf(what, w.Dropped) + droppedWhen(w.Queue)
}

// droppedWhen returns a sentence with the times of the dropped messages, or "" if they are not known.
func droppedWhen(q engine.Queue) string {
	if q.FirstDropped.IsZero() || q.LastDropped.IsZero() {
		return ""
	}
	const layout = "2006-01-02 15:04:05 UTC"
	return fmt.Sprintf(" The first was published at %s, and the last at %s.", q.FirstDropped.UTC().Format(layout), q.LastDropped.UTC().Format(layout))
}
