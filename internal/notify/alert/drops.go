package alert

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RuleDropped is the rule of the alert about messages from or to a connected client that did not get through.
const RuleDropped = "message.dropped"

// The first dropped message of a client raises an alert at once. While drops go on, that alert is updated
// each minute, and is sent again only after a day. A wrong rule can affect a whole fleet, so beyond
// maxDropAlerts the clients share one alert, which names the latest of them.
const (
	maxDropAlerts  = 10 // of an organisation within a day, besides that of furtherClients
	maxNamedDrops  = 3  // in one alert
	furtherClients = "further clients"
)

// recentDrops has examples of the drops of the present minute.
type recentDrops struct {
	wake background.Signal // an example was added

	mu       sync.Mutex // guards the fields below
	orgs     map[auth.OrgID]map[string]*dropExamples
	unstored map[auth.OrgID][]Alert // they are tried again with the next ones
}

// dropExamples are the first different drops of a subject.
type dropExamples struct {
	drops   []refusal.Drop
	more    bool // there were others
	changed bool // since they were last taken
}

// NoteDrop records that a message from or to a connected client was dropped. It never blocks.
func (s *Service) NoteDrop(d refusal.Drop) {
	r := &s.drops
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.examplesOf(auth.OrgID(d.Org), d.Principal)
	same := func(other refusal.Drop) bool {
		return other.Principal == d.Principal && other.Topic == d.Topic && other.Remedy == d.Remedy
	}
	switch {
	case x.more, slices.ContainsFunc(x.drops, same):
		return
	case len(x.drops) == maxNamedDrops:
		x.more = true
	default:
		x.drops = append(x.drops, d)
	}
	x.changed = true
	r.wake.Notify()
}

// examplesOf returns where the drops of a principal are kept. The caller holds mu.
func (r *recentDrops) examplesOf(org auth.OrgID, subject string) *dropExamples {
	if r.orgs == nil {
		r.orgs = map[auth.OrgID]map[string]*dropExamples{}
	}
	if r.orgs[org] == nil {
		r.orgs[org] = map[string]*dropExamples{}
	}
	subjects := r.orgs[org]
	if subjects[subject] == nil && len(subjects) >= maxDropAlerts {
		subject = furtherClients
	}
	if subjects[subject] == nil {
		subjects[subject] = new(dropExamples)
	}
	return subjects[subject]
}

// take returns an alert for each subject whose examples have changed. With newMinute, it then forgets all examples.
func (r *recentDrops) take(newMinute bool) map[auth.OrgID][]Alert {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := map[auth.OrgID][]Alert{}
	maps.Copy(due, r.unstored)
	r.unstored = nil
	for org, subjects := range r.orgs {
		for subject, x := range subjects {
			if x.changed {
				due[org] = append(due[org], Alert{Org: org, Rule: RuleDropped, Subject: subject, Summary: x.summary()})
			}
			x.changed = false
		}
	}
	if newMinute {
		r.orgs = nil
	}
	return due
}

// putBack keeps the latest of the alerts that could not be stored.
func (r *recentDrops) putBack(org auth.OrgID, alerts []Alert) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unstored == nil {
		r.unstored = map[auth.OrgID][]Alert{}
	}
	r.unstored[org] = alerts[max(len(alerts)-2*maxDropAlerts, 0):]
}

// summary describes each example. If consecutive examples share a remedy, it gives the remedy once, after the last of them.
func (x *dropExamples) summary() string {
	var sentences []string
	for i, d := range x.drops {
		sentences = append(sentences, describeDrop(d))
		if i+1 == len(x.drops) || x.drops[i+1].Remedy != d.Remedy {
			sentences = append(sentences, d.Remedy)
		}
	}
	if x.more {
		sentences = append(sentences, "Other messages were dropped too: see keepmq explain refusals and keepmq limit events.")
	}
	return strings.Join(sentences, " ")
}

func describeDrop(d refusal.Drop) string {
	direction, client, topic := "from", "", ""
	if d.Client != "" {
		client = fmt.Sprintf(" (client id %q)", d.Client)
	}
	if d.Outbound {
		direction = "to"
	}
	if d.Topic != "" {
		topic = fmt.Sprintf(" on the topic %q", d.Topic)
	}
	reason := strings.TrimSuffix(safetext.Printable(d.Reason, maxText), ".")
	return fmt.Sprintf("A message %s %s%s%s was dropped: %s.", direction, d.Principal, client, topic, reason)
}

// raiseDrops raises or updates the alerts about new drops.
func (s *Service) raiseDrops(ctx context.Context, newMinute bool) error {
	var failures []error
	for org, alerts := range s.drops.take(newMinute) {
		ctx := store.ForOrg(ctx, string(org))
		err := s.DB.Update(ctx, func(tx *store.Tx) error { return s.raiseDropsIn(ctx, tx, org, alerts) })
		if err != nil {
			s.drops.putBack(org, alerts)
			failures = append(failures, err)
		}
		s.outbox.Wake()
	}
	return errors.Join(failures...)
}

func (s *Service) raiseDropsIn(ctx context.Context, tx *store.Tx, org auth.OrgID, alerts []Alert) error {
	found, err := records.OrgExists(ctx, tx, org)
	if err != nil || !found {
		return err
	}
	const q = `SELECT subject FROM alert WHERE org = $1 AND rule = $2 AND first_at > $3 AND state <> 'resolved'`
	for _, a := range alerts {
		open, err := store.Column[string](ctx, tx, q, org, RuleDropped, s.Now().Add(-windowOf(RuleDropped)).UnixMicro())
		if err != nil {
			return fmt.Errorf("list the alerts about drops: %w", err)
		}
		if len(open) >= maxDropAlerts && !slices.Contains(open, sealed.AlertSubject.Hash(tx, a.Subject)) {
			a.Subject = furtherClients
		}
		if a.Subject == furtherClients {
			a.Summary += fmt.Sprintf(" More than %d clients are affected, and this alert names only the latest.", maxDropAlerts)
		}
		if err := s.RaiseIn(ctx, tx, a); err != nil {
			return err
		}
	}
	return nil
}
