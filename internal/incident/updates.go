package incident

import (
	"cmp"
	"context"
	"crypto/hmac"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RemindEvery is how long an open incident may go without an update.
const RemindEvery = 15 * time.Minute

// Update sends a text to the people affected, and puts it on the status page.
func (s *Service) Update(ctx context.Context, a iam.Actor, org auth.OrgID, id, text string) (Incident, error) {
	x, err := s.toChange(ctx, a, org, id)
	if err != nil {
		return Incident{}, err
	}
	if err := checkText("text", &text, maxText); err != nil {
		return Incident{}, err
	}
	return s.announce(ctx, a, x, "update", text, nil)
}

// audience returns the organisations that are notified of an entry of the given kind.
func (s *Service) audience(ctx context.Context, x Incident, kind string) (orgs []auth.OrgID, _ error) {
	switch {
	case x.Org != "":
		return []auth.OrgID{x.Org}, nil
	case x.Credential == "" && kind == "close" && x.Updated.Equal(x.Opened):
		return nil, nil // they have never heard of it, and it may have been a false alarm
	case x.Credential == "":
		return store.Column[auth.OrgID](store.ForAll(ctx), s.DB, records.AllOrgs)
	}
	all, err := s.Reach.Follow(ctx, "", x.Credential, s.exposed(x))
	if err != nil {
		return nil, err
	}
	for _, l := range all[1:] {
		orgs = append(orgs, l.Org)
	}
	return orgs, nil
}

// announce makes a public entry and alerts its audience.
// also, if not nil, runs last in the same transaction.
func (s *Service) announce(ctx context.Context, a iam.Actor, x Incident, kind, text string, also func(*store.Tx) error) (Incident, error) {
	orgs, err := s.audience(ctx, x, kind)
	if err != nil {
		return Incident{}, err
	}
	about := cmp.Or(x.Credential, x.Kind) + ", severity " + x.Severity
	return s.change(ctx, a, x, func(tx *store.Tx) error {
		now := s.Now()
		if err := set(ctx, tx, x, `updated_at = $3, remind_at = $4`, now.UnixMicro(), now.Add(RemindEvery).UnixMicro()); err != nil {
			return err
		}
		if err := s.enter(ctx, tx, a, x, kind, text, nil); err != nil {
			return err
		}
		for _, org := range orgs {
			news := alert.Alert{Org: org, Rule: "incident.update", Subject: "incident:" + x.ID,
				Summary: fmt.Sprintf("%s (%s): %s – Status page: %s", x.Title, about, safetext.JoinLines(text), x.StatusPage)}
			err := s.Alerts.Replace(ctx, tx, news)
			if err == nil && kind == "close" {
				err = s.Alerts.Follow(ctx, tx, news, alert.Resolved)
			}
			if err != nil {
				return err
			}
		}
		if err := s.Alerts.Follow(ctx, tx, reminder(x), alert.Resolved); err != nil || also == nil {
			return err
		}
		return also(tx)
	})
}

func reminder(x Incident) alert.Alert {
	return alert.Alert{Org: x.Org, Rule: "incident.reminder", Subject: "incident:" + x.ID,
		Summary: fmt.Sprintf("%s: the incident %s has had no update since %s UTC.", x.LeadName, safetext.Quote(x.Title), x.Updated.Format("2006-01-02 15:04"))}
}

// Run sends reminders until ctx ends.
func (s *Service) Run(ctx context.Context) {
	background.Run(ctx, s.Log, background.Job{Do: s.remind, Every: 20 * time.Second, Failure: "cannot send incident reminders; retrying"})
}

// remind tells the lead of each incident whose update is due, by e-mail and by an alert.
func (s *Service) remind(ctx context.Context) error {
	next := s.Now().Add(RemindEvery)
	due, failed := s.find(ctx, "", `closed_at = 0 AND remind_at <= $1`, s.Now().UnixMicro())
	for _, x := range due {
		err := s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			if err := set(ctx, tx, x, `remind_at = $3`, next.UnixMicro()); err != nil {
				return err
			}
			if x.Org == "" { // the installation has no alerts
				s.Log.Warn("an incident is waiting for an update", "incident", x.ID)
			} else if err := s.Alerts.Replace(ctx, tx, reminder(x)); err != nil {
				return err
			}
			person := strings.TrimPrefix(x.Lead, "person:")
			to, found, err := records.MemberEmail(ctx, tx, x.Org, person)
			if err != nil || !s.Post.Ready() || !found {
				return err
			}
			_, err = s.Post.Queue(ctx, tx, mailqueue.Letter{
				Org:    string(x.Org),
				Person: person,
				Kind:   "incident reminder",
				To:     to,
				Until:  next,
				Content: mailqueue.Content{
					Subject: "An incident is waiting for your update",
					Text:    []string{"You lead this incident. Tell the people affected where it stands, even if nothing has changed."},
					Facts: []mailqueue.Fact{
						{Name: "Incident", Value: mailqueue.Said(x.Title)},
						{Name: "Last update", Value: x.Updated.Format("2006-01-02 15:04 UTC")},
					},
					Button: "Send an update",
					Link:   "/incidents/" + x.ID + "?org=" + string(x.Org),
				},
			})
			return err
		})
		if !errors.Is(err, errClosed) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// proof is the part of a status page's link that cannot be guessed.
func (s *Service) proof(id string) string {
	return hex.EncodeToString(s.Ring.MAC("incident/status/1", []byte(id))[:16])
}

// A Status is what anyone with the link may know of an incident.
type Status struct {
	Title, State, Severity string
	Opened                 time.Time
	Updates                []exposure.Moment // newest first, without their authors
}

// Status returns the status page of an incident.
func (s *Service) Status(ctx context.Context, id, proof string) (Status, error) {
	none := errs.E(errs.NotFound, "there is no such status page; check the link")
	if !hmac.Equal([]byte(proof), []byte(s.proof(id))) {
		return Status{}, none
	}
	all, err := s.find(ctx, "", `id = $1`, id)
	if err != nil {
		return Status{}, err
	}
	if len(all) != 1 {
		return Status{}, none
	}
	page := Status{Title: all[0].Title, State: all[0].State(), Severity: all[0].Severity, Opened: all[0].Opened}
	entries, _, err := s.entries(ctx, all[0])
	for _, m := range slices.Backward(entries) {
		if m.Kind == "update" || m.Kind == "close" {
			page.Updates = append(page.Updates, exposure.Moment{Time: m.Time, Text: m.Text})
		}
	}
	return page, err
}
