package alert

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/outbox"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The kinds and states of a delivery.
const (
	kindWebhook = "webhook"
	kindMail    = "mail"   // to an address of the organisation's or the operator's
	kindPerson  = "person" // to somebody who chose so
	kindDigest  = "digest" // … the alerts of a day
	kindOwner   = "owner"  // to an owner, about a broken webhook

	Waiting   = outbox.Waiting
	Delivered = outbox.Delivered
	Failed    = outbox.Failed
)

// pauses are between an attempt and the next; about three days together.
var pauses = []time.Duration{5 * time.Second, time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 5 * time.Hour,
	10 * time.Hour, 14 * time.Hour, 18 * time.Hour, 22 * time.Hour}

const (
	perOrg   = 4  // deliveries of one organisation at one time
	together = 32 // at one time
)

// A Delivery is something that is to be sent, or was.
type Delivery struct {
	Org      auth.OrgID
	ID       string
	Kind     string
	Target   string
	Alert    string // empty: a test
	State    string
	Attempts int64
	Next     time.Time // of the next attempt, while it is waiting
	Error    string    // of the latest attempt
	Created  time.Time
	Ended    time.Time // zero: it has not

	body     string
	followUp bool // it says that an alarm or a condition has ended; set only while it is queued
}

// to returns a copy of d for one recipient.
func (d Delivery) to(kind, target string) Delivery {
	d.Kind, d.Target = kind, target
	return d
}

const deliveryColumns = `org, id, kind, target, sealed_target, alert, body, state, attempts, next_at, last_error, created_at, ended_at`

func (d *Delivery) scan(row store.Scanner) error {
	var address string
	err := row.Scan(&d.Org, &d.ID, &d.Kind, &d.Target, sealed.DeliveryTarget.Into(&address, &d.Org, &d.ID), &d.Alert,
		sealed.DeliveryBody.Into(&d.body, &d.Org, &d.ID), &d.State, &d.Attempts,
		store.UnixTime(&d.Next), sealed.DeliveryError.Into(&d.Error, &d.Org, &d.ID), store.UnixTime(&d.Created), store.Time(&d.Ended))
	if address != "" {
		d.Target = address
	}
	return err
}

func insertDelivery(ctx context.Context, tx *store.Tx, d Delivery) (Delivery, error) {
	var err error
	if d.ID, err = newID(); err != nil {
		return d, err
	}
	d.State, d.Next = Waiting, cmp.Or(d.Next, d.Created)
	if err := pruneDeliveries(ctx, tx, d); err != nil {
		return d, err
	}
	target, address := d.Target, ""
	if d.Kind == kindMail {
		target, address = sealed.DeliveryTarget.Hash(tx, d.Target), d.Target
	}
	const q = `INSERT INTO alert_delivery (org, id, kind, target, alert, body, state, attempts, next_at, created_at, follow_up, sealed_target)
		VALUES ($1, $2, $3, $4, $5, $6, $7, 0, $11, $8, $9, $10)`
	err = sealed.Exec(ctx, tx, q, d.Org, d.ID, d.Kind, target, d.Alert, sealed.DeliveryBody.Arg(d.body, d.Org, d.ID), d.State,
		d.Created.UnixMicro(), d.followUp, sealed.DeliveryTarget.Arg(address, d.Org, d.ID), d.Next.UnixMicro())
	if err != nil {
		return d, fmt.Errorf("insert delivery: %w", err)
	}
	return d, nil
}

// Deliveries lists what was and is to be sent to a webhook, the latest first.
func (s *Service) Deliveries(ctx context.Context, a iam.Actor, org auth.OrgID, hook, before string, limit int) ([]Delivery, error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	if before == "" {
		before = "~" // after every id
	}
	all, err := store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) ([]Delivery, error) {
		if _, err := readWebhook(ctx, tx, org, hook); err != nil {
			return nil, err
		}
		const q = `SELECT ` + deliveryColumns + ` FROM alert_delivery WHERE org = $1 AND target = $2 AND id < $3 ORDER BY id DESC LIMIT $4`
		return sealed.List(ctx, tx, (*Delivery).scan, q, org, hook, before, limit)
	})
	return all, outage.Wrap(err)
}

func (s *Service) newOutbox() *outbox.Outbox {
	return outbox.New(outbox.Config{
		DB: s.DB, Table: "alert_delivery", ByOrg: true, Errors: sealed.DeliveryError, Log: s.Log.With("outbox", "alerts"), Now: s.Now,
		Pauses: pauses, Jitter: true, Due: s.due, Fill: s.queueDigests, Tidy: s.tidy,
	})
}

// Run sends what is due until ctx ends.
func (s *Service) Run(ctx context.Context) { s.outbox.Run(ctx) }

// queueDigests queues daily e-mails, and reports whether there may be more.
func (s *Service) queueDigests(ctx context.Context) bool {
	looked, err := s.digests(ctx)
	if err != nil && ctx.Err() == nil {
		s.Log.Error("cannot create the daily e-mails", "err", err)
	}
	return looked > 0
}

// tidy deletes what is old.
func (s *Service) tidy(ctx context.Context, now time.Time) error {
	old := now.Add(-keep).UnixMicro()
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if _, err := tx.ExecContext(ctx, `DELETE FROM alert_delivery WHERE ended_at <> 0 AND ended_at < $1`, old); err != nil {
			return err
		}
		return store.Exec(ctx, tx, `DELETE FROM alert WHERE last_at < $1`, old)
	})
}

// due returns what is to be sent next, of no organisation more than a few. A follow-up waits
// for the delivery that it follows.
func (s *Service) due(ctx context.Context, now time.Time) ([]outbox.Row, error) {
	const q = `SELECT ` + deliveryColumns + ` FROM (
			SELECT ` + deliveryColumns + `, ROW_NUMBER() OVER (PARTITION BY org ORDER BY alert LIKE '` + eventMark + `%', next_at, id) AS place
			FROM alert_delivery WHERE ` + outbox.IsDue + ` AND NOT EXISTS (
				SELECT 1 FROM webhook h WHERE h.org = alert_delivery.org AND h.id = alert_delivery.target AND h.paused_until > $1)
			AND (follow_up = FALSE OR NOT EXISTS (
				SELECT 1 FROM alert_delivery e WHERE e.org = alert_delivery.org AND e.target = alert_delivery.target
					AND e.alert = alert_delivery.alert AND e.follow_up = FALSE AND e.state = 'waiting'))) AS due
		WHERE place <= $2 ORDER BY next_at LIMIT $3`
	due, err := view[Delivery](ctx, s.DB, q, now.UnixMicro(), perOrg, together)
	var rows []outbox.Row
	for _, d := range due {
		send := func(ctx context.Context, _ bool) outbox.Result { return s.attempt(ctx, d) }
		rows = append(rows, outbox.Row{Org: string(d.Org), ID: d.ID, Attempts: d.Attempts, Send: send})
	}
	return rows, err
}

// attempt makes one attempt. A webhook keeps a record of it, and is told of a failure.
func (s *Service) attempt(ctx context.Context, d Delivery) outbox.Result {
	if d.body == sealed.Unreadable || d.Target == sealed.Unreadable {
		return outbox.Result{Final: true, Error: "its stored text is damaged, or the organisation's key is"}
	}
	begun, clock := s.Now(), time.Now()
	answer, err := s.send(ctx, d)
	took := time.Since(clock)
	result := outbox.Result{Final: errs.CodeOf(err) == errs.NotFound || answer.Status == http.StatusGone, Pause: answer.Pause}
	if err != nil && ctx.Err() == nil {
		result.Error = safetext.Printable(errs.Message(err), maxText)
		if result.Error == "" {
			result.Error = "it could not be sent; the server's log says why"
		}
		s.Log.Info("alert was not sent", "org", d.Org, "delivery", d.ID, "attempt", d.Attempts+1, "err", err)
	}
	if d.Kind != kindWebhook {
		return result
	}
	result.Record = func(tx *store.Tx, state string) error {
		d.State, d.Error = state, result.Error
		if err := noteAttempt(ctx, tx, d, Attempt{Made: begun, Took: took, Status: answer.Status, Error: d.Error}); err != nil || state == Delivered {
			return err
		}
		return s.webhookFailed(ctx, tx, d, answer)
	}
	return result
}

// send makes one attempt, and returns the answer if it went to a webhook.
func (s *Service) send(ctx context.Context, d Delivery) (_ webhook.Answer, err error) {
	switch d.Kind {
	case kindMail:
		return webhook.Answer{}, s.sendListed(ctx, d)
	case kindOwner:
		return webhook.Answer{}, s.sendOwner(ctx, d)
	case kindPerson, kindDigest:
		return webhook.Answer{}, s.sendPerson(ctx, d)
	}
	var h Webhook
	var name string
	err = s.DB.View(store.ForOrg(ctx, string(d.Org)), func(tx *store.Tx) (err error) {
		if h, err = readWebhook(ctx, tx, d.Org, d.Target); err != nil {
			return err
		}
		name, err = orgName(ctx, tx, d.Org)
		return err
	})
	if err != nil {
		return webhook.Answer{}, err
	}
	if h.Disabled {
		return webhook.Answer{}, errs.E(errs.NotFound, "the webhook is disabled")
	}
	// Somebody with fewer permissions may have changed the URL since the delivery was queued.
	if d.Event() != "" && !wants(h.Events, d.Event()) {
		return webhook.Answer{}, errs.E(errs.NotFound, "the webhook no longer asks for the event %s", d.Event())
	}
	request, err := s.request(d, h, name, h.Withheld)
	if err != nil {
		return webhook.Answer{}, err
	}
	address, err := s.address(ctx, h)
	if err != nil {
		return webhook.Answer{}, err
	}
	now := s.Now()
	secrets, err := s.secrets(ctx, h, now)
	if err != nil {
		return webhook.Answer{}, err
	}
	answer, err := s.Webhooks.Send(ctx, address, webhook.Message{ID: d.ID, Body: []byte(request.Body), Header: request.Header, Secrets: secrets}, now)
	answer.URL = h.destination()
	return answer, err
}

// sendListed e-mails an address of the organisation's list, or of the server's configuration.
func (s *Service) sendListed(ctx context.Context, d Delivery) error {
	list, err := store.Read(store.ForOrg(ctx, string(d.Org)), s.DB, func(tx *store.Tx) (EmailList, error) {
		return readEmails(ctx, tx, d.Org)
	})
	if err != nil {
		return err
	}
	if slices.Contains(list.Addresses, d.Target) {
		return s.sendMail(ctx, d, list.Withheld)
	}
	if slices.Contains(s.Recipients, d.Target) {
		return s.sendMail(ctx, d, withheldFrom(0)) // the operator has no permissions in the organisation
	}
	return errs.E(errs.NotFound, "the address no longer gets alerts")
}

func (s *Service) sendMail(ctx context.Context, d Delivery, withheld rbac.Set) error {
	if !s.Mail.Ready() {
		return errs.E(errs.NotFound, "this server sends no e-mail")
	}
	p, err := s.readPayload(d.body, withheld)
	if err != nil {
		return err
	}
	name, err := store.Read(store.ForOrg(ctx, string(d.Org)), s.DB, func(tx *store.Tx) (string, error) {
		return orgName(ctx, tx, d.Org)
	})
	if err != nil {
		return err
	}
	if p.Data.Alarm == nil {
		return s.Mail.Send(ctx, d.Target, mail.Message{ID: d.ID, Org: string(d.Org), OrgName: name, Rule: p.Data.Rule, Title: p.title(),
			Subject: p.Data.Subject, Summary: p.Data.Summary, Link: s.link(p.path()), At: p.Timestamp})
	}
	e, err := p.alarmLetter(name).Render(d.ID, s.Server(), p.Timestamp)
	if err != nil {
		return err
	}
	return s.Mail.Deliver(ctx, d.Target, e)
}
