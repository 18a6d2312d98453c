package alert

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxAttempts is how many of the latest attempts of one delivery are kept.
const maxAttempts = 30

// An Attempt is one time that something was sent to a webhook.
type Attempt struct {
	Number int64 // from 1
	Made   time.Time
	Took   time.Duration
	Status int    // of the answer; 0: there was none
	Error  string // empty: the receiver took it
}

func (x *Attempt) scan(row store.Scanner) error {
	var took int64
	err := row.Scan(&x.Number, store.UnixTime(&x.Made), &took, &x.Status, &x.Error)
	x.Took = time.Duration(took) * time.Microsecond
	return err
}

// noteAttempt keeps what became of an attempt. A delivery that was deleted meanwhile has no
// record any more.
func noteAttempt(ctx context.Context, tx *store.Tx, d Delivery, x Attempt) error {
	const q = `INSERT INTO webhook_attempt (org, delivery, number, made_at, took, status, error)
		SELECT org, id, (SELECT COALESCE(MAX(number), 0) + 1 FROM webhook_attempt WHERE org = $1 AND delivery = $2), $3, $4, $5, $6
		FROM alert_delivery WHERE org = $1 AND id = $2`
	if _, err := tx.ExecContext(ctx, q, d.Org, d.ID, x.Made.UnixMicro(), x.Took.Microseconds(), x.Status, x.Error); err != nil {
		return fmt.Errorf("insert attempt: %w", err)
	}
	const old = `DELETE FROM webhook_attempt WHERE org = $1 AND delivery = $2
		AND number <= (SELECT MAX(number) FROM webhook_attempt WHERE org = $1 AND delivery = $2) - $3`
	if _, err := tx.ExecContext(ctx, old, d.Org, d.ID, maxAttempts); err != nil {
		return fmt.Errorf("delete old attempts: %w", err)
	}
	return nil
}

// A Sent is a delivery with what was sent, and what became of each attempt.
type Sent struct {
	Delivery
	Body     string    // as it is signed and sent, but for keys, links that acknowledge, and what the caller may not read
	Attempts []Attempt // the latest first
}

// readDelivery returns a delivery to the webhook hook.
func readDelivery(ctx context.Context, tx *store.Tx, org auth.OrgID, hook, id string) (Delivery, error) {
	all, err := sealed.List(ctx, tx, (*Delivery).scan,
		`SELECT `+deliveryColumns+` FROM alert_delivery WHERE org = $1 AND id = $2 AND target = $3 AND kind = 'webhook'`, org, id, hook)
	if err == nil && len(all) == 0 {
		err = errs.E(errs.NotFound, "delivery %q not found", safetext.Printable(id, maxText))
	}
	if err != nil {
		return Delivery{}, err
	}
	return all[0], nil
}

// OneDelivery returns what was or is to be sent to a webhook, with every attempt.
func (s *Service) OneDelivery(ctx context.Context, a iam.Actor, org auth.OrgID, hook, id string) (x Sent, err error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertRead, rbac.WholeOrg); err != nil {
		return Sent{}, err
	}
	allowed, err := s.Access.AllowedForAll(ctx, a, org)
	if err != nil {
		return Sent{}, err
	}
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) (err error) {
		if x.Delivery, err = readDelivery(ctx, tx, org, hook, id); err != nil {
			return err
		}
		h, err := readWebhook(ctx, tx, org, hook)
		if err != nil {
			return err
		}
		name, err := orgName(ctx, tx, org)
		if err != nil {
			return err
		}
		if x.Body, err = s.shownBody(x.Delivery, h, name, allowed); err != nil {
			return err
		}
		x.Attempts, err = sealed.List(ctx, tx, (*Attempt).scan,
			`SELECT number, made_at, took, status, error FROM webhook_attempt WHERE org = $1 AND delivery = $2 ORDER BY number DESC`, org, id)
		return err
	})
	return x, outage.Wrap(err)
}

// shownBody returns the body of a delivery to h, for somebody with the allowed permissions.
func (s *Service) shownBody(d Delivery, h Contact, orgName string, allowed rbac.Set) (string, error) {
	if h.Template != "" && !allowed.Has(rbac.AlertWrite) {
		return Hidden, nil
	}
	var p payload
	var err error
	if d.Event() == "" {
		p, err = s.readPayload(d.body, h.Withheld|withheldFrom(allowed))
	} else if refusal := mayReadEvent(allowed, d.Event()); refusal != nil {
		return withoutData(d.body, refusal)
	}
	if err != nil {
		return "", err
	}
	h.hide(allowed)
	h.token = secret.New(Hidden)
	request, err := s.request(d, p, h.chatDestination(h.URL), orgName)
	return request.Body, err
}

// Resend has something sent to a webhook again: now, with the same id, and with as many
// attempts as if it were new.
func (s *Service) Resend(ctx context.Context, a iam.Actor, org auth.OrgID, hook, id string) (d Delivery, err error) {
	if err := s.Access.May(ctx, a, org, rbac.AlertWrite, rbac.WholeOrg); err != nil {
		return Delivery{}, err
	}
	err = s.change(ctx, a, org, "webhook.resend", hook, map[string]any{"delivery": safetext.Printable(id, maxText)}, func(tx *store.Tx) error {
		h, err := readWebhook(ctx, tx, org, hook)
		if err != nil {
			return err
		}
		if h.Disabled {
			return errs.E(errs.Conflict, "the webhook is disabled; enable it first")
		}
		if d, err = readDelivery(ctx, tx, org, hook, id); err != nil {
			return err
		}
		if h.DailyCap > 0 && d.State == Delivered {
			return errs.E(errs.Conflict, "an SMS that was delivered is not sent again, because it would not count against the daily cap")
		}
		if err := resumeWebhook(ctx, tx, org, hook); err != nil {
			return err
		}
		d.State, d.Attempts, d.Next, d.Error, d.Ended = Waiting, 0, s.Now().UTC(), "", time.Time{}
		const q = `UPDATE alert_delivery SET state = $3, attempts = 0, next_at = $4, last_error = '', ended_at = 0 WHERE org = $1 AND id = $2`
		return store.Exec(ctx, tx, q, org, id, d.State, d.Next.UnixMicro())
	})
	if err == nil {
		s.outbox.Wake()
	}
	return d, err
}
