package alert

import (
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A condition flaps if it ends again within Window of its last all-clear. The next all-clear then waits in the
// outbox for flapHold. If the condition returns meanwhile, the all-clear is withdrawn and the alert is reopened,
// without a notification. So a flapping condition sends four messages, and the last message is always true.
const flapHold = 30 * time.Minute

// endedPrefix starts the summary of an all-clear.
const endedPrefix = "This has ended: "

// endCondition resolves the alerts with the same rule and subject as the given alert, and queues their all-clears.
func (s *Service) endCondition(ctx context.Context, tx *store.Tx, a Alert) error {
	const unresolved = sameAlerts + ` AND state <> 'resolved'`
	ended, err := sealed.List(ctx, tx, (*Alert).scan, `SELECT `+alertColumns+` FROM alert WHERE `+unresolved+` ORDER BY id DESC`, a.sameArgs(tx)...)
	if err != nil || len(ended) == 0 {
		return err
	}
	now := s.Now().UTC()
	// A row that has not been raised since its all-clear was reopened by a person, which is no flapping.
	const lastAllClear = `SELECT COALESCE(MAX(all_clear_at), 0) FROM alert WHERE ` + sameAlerts + ` AND (state = 'resolved' OR last_at >= all_clear_at)`
	last, err := store.Value[int64](ctx, tx, lastAllClear, a.sameArgs(tx)...)
	if err != nil {
		return err
	}
	due := now
	if now.Sub(time.UnixMicro(last)) < Window {
		due = now.Add(flapHold)
	}
	const resolve = `UPDATE alert SET state = 'resolved', changed_at = $5, all_clear_at = $6 WHERE ` + unresolved
	if err := store.Exec(ctx, tx, resolve, a.sameArgs(tx, now.UnixMicro(), due.UnixMicro())...); err != nil {
		return err
	}
	tx.OnCommit(s.outbox.Wake)
	return queueAllClears(ctx, tx, ended, now, due)
}

// queueAllClears follows up the deliveries of an alert and its reminders. People and chats get one
// all-clear. A program gets one for each alert's ID, by which it may have opened a ticket.
func queueAllClears(ctx context.Context, tx *store.Tx, ended []Alert, now, due time.Time) error {
	contacts, err := readContacts(ctx, tx, ended[0].Org, `id IN (SELECT contact FROM alert_delivery WHERE org = $1 AND alarm = '')`)
	if err != nil {
		return err
	}
	byID := map[string]Contact{} // owners and operators get the zero Contact, which wants all-clears
	for _, c := range contacts {
		byID[c.ID] = c
	}
	queued := map[string]bool{}
	for _, a := range ended {
		told, err := awaitingAllClear(ctx, tx, a)
		if err != nil {
			return err
		}
		a.Summary = endedPrefix + a.Summary
		body, err := json.Marshal(payload{Type: typeResolved, Timestamp: now, Data: a.data()})
		if err != nil {
			return err
		}
		for _, d := range told {
			c, exists := byID[d.Contact]
			unwanted := c.Disabled || c.SkipCleared || c.AlarmsOnly || d.Kind == kindWebhook && !exists
			if unwanted || queued[d.Target] && !c.isProgram() {
				continue
			}
			queued[d.Target] = true
			allClear := Delivery{Org: a.Org, Contact: d.Contact, Kind: d.Kind, Target: d.Target, Alert: a.ID,
				Created: now, Next: c.dueFrom(typeResolved, due), body: string(body), FollowUp: true}
			if _, err := insertDelivery(ctx, tx, allClear); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitingAllClear returns the deliveries of an alert that have arrived or still may, and have no follow-up yet.
func awaitingAllClear(ctx context.Context, tx *store.Tx, a Alert) ([]Delivery, error) {
	const q = `SELECT ` + deliveryColumns + ` FROM alert_delivery WHERE org = $1 AND alert = $2 AND state IN ('waiting', 'delivered')
		AND target NOT IN (SELECT target FROM alert_delivery WHERE org = $1 AND alert = $2 AND follow_up = TRUE)`
	return sealed.List(ctx, tx, (*Delivery).scan, q, a.Org, a.ID)
}

// reopenFlapping reopens the alerts whose all-clear is being held back, and reports whether there were any.
func reopenFlapping(ctx context.Context, tx *store.Tx, a Alert, now time.Time) (bool, error) {
	if a.About().Kind != Condition {
		return false, nil
	}
	const q = `UPDATE alert SET state = 'open', all_clear_at = $5 WHERE ` + sameAlerts + ` AND all_clear_at > $5 RETURNING id`
	ids, err := store.Column[string](ctx, tx, q, a.sameArgs(tx, now.UnixMicro())...)
	if err != nil {
		return false, err
	}
	for _, id := range ids {
		const withdraw = `DELETE FROM alert_delivery WHERE org = $1 AND alert = $2 AND follow_up = TRUE AND state = 'waiting'`
		if err := store.Exec(ctx, tx, withdraw, a.Org, id); err != nil {
			return false, err
		}
	}
	return len(ids) > 0, countFor(ctx, tx, a, ids, now)
}
