package alert

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An unavailable destination is probed with one of its messages, less than a minute after the last probe. While
// that message fails, the destination's other messages are postponed with it. So the cost of an outage does not
// depend on how many messages wait, and all of them become due when the destination answers again.

// The pause after a failed attempt is the message's age, within these bounds.
const (
	shortestPause = 5 * time.Second
	longestPause  = 40 * time.Second
)

func probePause(age time.Duration) time.Duration { return min(max(age, shortestPause), longestPause) }

const (
	// A message fails for good when it is older than retryFor, and has had minAttempts since it was queued or resent.
	retryFor    = 3 * day
	minAttempts = 11

	// These bound the pause after an attempt that may have arrived although it has failed.
	longestPauseForPeople   = 10 * time.Minute
	longestPauseForPrograms = 6 * time.Hour

	// resendEvery is how often to check whether contacts with waiting messages have become usable.
	resendEvery = 15 * time.Second
)

// A delivery that has ended has no next attempt. Its column next_at may then have one of these marks.
const (
	resendWhenUsable   = 1 // its contact was disabled, unconfirmed, capped or without rights
	resendAfterSuccess = 2 // its destination has refused it; a success or an edit turns this into resendWhenUsable
	awaitsReceipt      = 3 // the service has accepted it, and may still report a failure; see receipt.go
	sentWithAnother    = 4 // it was folded into another message
)

// deadline returns the time after which a delivery gets no further attempt.
func deadline(created time.Time, attempts int64, now time.Time) time.Time {
	if attempts+1 < minAttempts {
		return now.Add(retryFor)
	}
	return created.Add(retryFor)
}

// growingPause is the pause after an attempt that is costly to repeat. It is a tenth of the message's age.
func growingPause(age time.Duration, program bool) time.Duration {
	if program {
		return min(age/10, longestPauseForPrograms)
	}
	return min(age/10, longestPauseForPeople)
}

func markEnded(ctx context.Context, tx *store.Tx, d Delivery, mark int) error {
	return store.Exec(ctx, tx, `UPDATE alert_delivery SET next_at = $3 WHERE org = $1 AND id = $2`, d.Org, d.ID, mark)
}

// correctsState reports whether a destination that misses d may keep a wrong state of an alarm or a condition.
func (d Delivery) correctsState() bool {
	return d.Contact != "" && !d.IsReport() && (d.alarm != "" || d.FollowUp && d.Alert != "")
}

// answeredLately reports whether d's destination has accepted another message within the last minute.
func (s *Service) answeredLately(ctx context.Context, tx *store.Tx, d Delivery) (bool, error) {
	const q = `SELECT id FROM alert_delivery WHERE org = $1 AND target = $2 AND id <> $3 AND state || '' = 'delivered' AND ended_at > $4
		ORDER BY id DESC LIMIT 1`
	found, err := store.Column[string](ctx, tx, q, d.Org, d.storedTarget(tx), d.ID, s.Now().Add(-time.Minute).UnixMicro())
	return len(found) > 0, err
}

// postponeOthers makes the other retries of d's destination wait for d's next attempt. With allMail, the retries of all the
// organisation's e-mail wait too. Nothing waits for a message that fails while its destination accepts other messages.
func (s *Service) postponeOthers(ctx context.Context, tx *store.Tx, d Delivery, pause time.Duration, allMail bool) error {
	until := s.Now().Add(pause).UnixMicro()
	const q = `UPDATE alert_delivery SET next_at = $2 WHERE org = $1 AND state = 'waiting' AND last_error <> '' AND next_at < $2 AND `
	if allMail {
		return store.Exec(ctx, tx, q+`kind <> 'webhook'`, d.Org, until)
	}
	answers, err := s.answeredLately(ctx, tx, d)
	if err != nil || answers {
		return err
	}
	return store.Exec(ctx, tx, q+`target = $3`, d.Org, until, d.storedTarget(tx))
}

// retryNow makes all messages that a destination has missed due now.
func (s *Service) retryNow(ctx context.Context, tx *store.Tx, d Delivery) error {
	const due = `UPDATE alert_delivery SET next_at = $3 WHERE org = $1 AND target = $2 AND state = 'waiting' AND last_error <> '' AND next_at > $3`
	if err := store.Exec(ctx, tx, due, d.Org, d.storedTarget(tx), s.Now().UnixMicro()); err != nil {
		return err
	}
	return s.resendRefused(ctx, tx, d)
}

// resendRefused arranges to resend the messages that d's destination has refused permanently.
func (s *Service) resendRefused(ctx context.Context, tx *store.Tx, d Delivery) error {
	const q = `UPDATE alert_delivery SET next_at = $4 WHERE state = 'failed' AND next_at = $3 AND org = $1 AND target || '' = $2`
	n, err := store.Affected(ctx, tx, q, d.Org, d.storedTarget(tx), resendAfterSuccess, resendWhenUsable)
	if n > 0 {
		tx.OnCommit(s.resender.request)
	}
	return err
}

// followEdit adapts c's undelivered messages to its new settings.
func (s *Service) followEdit(ctx context.Context, tx *store.Tx, c *Contact, old Contact) error {
	before, after := old.delivery(), c.delivery()
	if before.Target != after.Target {
		if err := redirect(ctx, tx, before, after); err != nil {
			return err
		}
	}
	if c.Hours != old.Hours {
		if err := s.reschedule(ctx, tx, c); err != nil {
			return err
		}
	}
	return s.retryNow(ctx, tx, after)
}

// redirect gives a contact's unsent messages its new address.
func redirect(ctx context.Context, tx *store.Tx, from, to Delivery) error {
	const unsent = `SELECT id FROM alert_delivery WHERE org = $1 AND target = $2 AND contact = $3 AND alert <> '` + consentMark + `'
		AND (state = 'waiting' OR next_at IN ($4, $5))`
	ids, err := store.Column[string](ctx, tx, unsent, from.Org, from.storedTarget(tx), from.Contact, resendWhenUsable, resendAfterSuccess)
	if err != nil {
		return err
	}
	for _, id := range ids {
		const q = `UPDATE alert_delivery SET kind = $3, target = $4, sealed_target = $5 WHERE org = $1 AND id = $2`
		address := sealed.DeliveryTarget.Arg(to.mailAddress(), to.Org, id)
		if err := sealed.Exec(ctx, tx, q, to.Org, id, to.Kind, to.storedTarget(tx), address); err != nil {
			return err
		}
	}
	return nil
}

// reschedule moves the messages that wait for c's hours. An all-clear that is held back because its condition flaps stays held back.
func (s *Service) reschedule(ctx context.Context, tx *store.Tx, c *Contact) error {
	type held struct {
		id       string
		followUp bool
		earliest time.Time
	}
	const q = `SELECT d.id, d.follow_up, COALESCE(a.all_clear_at, 0) FROM alert_delivery d LEFT JOIN alert a ON a.org = d.org AND a.id = d.alert
		WHERE d.org = $1 AND d.target = $2 AND d.contact = $3 AND d.state = 'waiting' AND d.last_error = '' AND d.attempts = 0
			AND d.next_at > $4 AND d.alert <> ''`
	now := s.Now()
	fields := func(h *held) []any { return []any{&h.id, &h.followUp, store.Time(&h.earliest)} }
	all, err := store.Collect(ctx, tx, fields, q, c.Org, c.delivery().storedTarget(tx), c.ID, now.UnixMicro())
	if err != nil {
		return err
	}
	for _, h := range all {
		due := c.dueFrom(typeOpened, now)
		if h.followUp {
			due = c.dueFrom(typeResolved, slices.MaxFunc([]time.Time{now, h.earliest}, time.Time.Compare))
		}
		if err := store.Exec(ctx, tx, `UPDATE alert_delivery SET next_at = $3 WHERE org = $1 AND id = $2`, c.Org, h.id, due.UnixMicro()); err != nil {
			return err
		}
	}
	return nil
}

// A resender knows when to look for the deliveries with the mark resendWhenUsable.
type resender struct {
	last atomic.Int64 // in Unix microseconds; 0: at the next chance
}

func (r *resender) request() { r.last.Store(0) }

// resendToUsable queues the marked deliveries of the contacts that can be sent something now, and reports whether there were any.
func (s *Service) resendToUsable(ctx context.Context) (queued bool, failed error) {
	now := s.Now()
	if now.Sub(time.UnixMicro(s.resender.last.Load())).Abs() < resendEvery {
		return false, nil
	}
	s.resender.last.Store(now.UnixMicro())
	const q = `SELECT DISTINCT org, contact FROM alert_delivery WHERE state IN ('failed', 'withdrawn') AND next_at = $1`
	fields := func(d *Delivery) []any { return []any{&d.Org, &d.Contact} }
	all, failed := store.Collect(store.ForAll(ctx), s.DB, fields, q, resendWhenUsable)
	for _, d := range all {
		usable, err := s.resendIfUsable(iam.ForOrg(ctx, d.Org), d.Org, d.Contact)
		queued = queued || usable
		failed = errors.Join(failed, err)
	}
	return queued, failed
}

func (s *Service) resendIfUsable(ctx context.Context, org auth.OrgID, contact string) (bool, error) {
	found, err := s.contactsByID(ctx, s.DB, org, []string{contact})
	if err != nil {
		return false, err
	}
	now := s.Now()
	if len(found) > 0 { // otherwise the attempt withdraws them for good
		r, err := s.recipient(ctx, found[0])
		if err != nil || r.Problem != "" || r.Capped || r.dueFrom(typeResolved, now).After(now) {
			return false, err
		}
	}
	const q = `UPDATE alert_delivery SET state = 'waiting', attempts = 0, ended_at = 0, next_at = $4
		WHERE state IN ('failed', 'withdrawn') AND next_at = $3 AND org = $1 AND contact = $2`
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		return store.Exec(ctx, tx, q, org, contact, resendWhenUsable, now.UnixMicro())
	})
	return err == nil, err
}
