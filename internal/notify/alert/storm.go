package alert

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Storm is many alarms of one rule, which share an alert. It names no device and quotes no reading.
type Storm struct {
	Alert     string // the ID of its alert; "" before the first notification
	Rule      string
	Condition string
	Severity  Severity
	Count     int64 // alarms since it began
}

func (n AlarmNotice) counted() string {
	if n.Count == 1 {
		return "1 alarm"
	}
	return fmt.Sprintf("%d alarms", n.Count)
}

func (n AlarmNotice) stormNews(news string) string {
	if news == typeResolved {
		return "The storm has ended, after " + n.counted()
	}
	return "A storm has raised " + n.counted() + " so far"
}

func (x Storm) alert(org auth.OrgID, news string) Alert {
	n := AlarmNotice{ID: x.Alert, Rule: x.Rule, Condition: x.Condition, Count: x.Count}
	a := n.alert(org, x.Severity, n.stormNews(news)+": "+n.Summary())
	a.ID, a.Alarm, a.Subject = x.Alert, "", x.Rule+": many devices"
	return a
}

// StormGrew raises or reopens the alert of a storm, within the caller's transaction. It returns the
// alert's ID, and whether the hourly limit allowed notifications.
func (s *Service) StormGrew(ctx context.Context, tx *store.Tx, org auth.OrgID, x Storm) (id string, sent bool, err error) {
	tx.OnCommit(s.outbox.Wake)
	now := s.Now().UTC()
	known, err := store.Affected(ctx, tx, `UPDATE alert SET state = 'open', count = count + 1 WHERE org = $1 AND id = $2`, org, x.Alert)
	if err != nil {
		return "", false, err
	}
	if known == 0 {
		if x.Alert, err = newID(); err != nil {
			return "", false, err
		}
		sent, err = s.insertWithID(ctx, tx, x.alert(org, typeOpened), now)
		return x.Alert, sent, err
	}
	a := x.alert(org, typeOpened)
	const q = `UPDATE alert SET last_at = $3, summary = $4 WHERE org = $1 AND id = $2`
	if err := sealed.Exec(ctx, tx, q, org, a.ID, now.UnixMicro(), sealed.AlertSummary.Arg(a.Summary, org, a.ID)); err != nil {
		return "", false, err
	}
	if sent, err = s.maySend(ctx, tx, a, now); err != nil {
		return "", false, err
	}
	if !sent {
		return a.ID, false, s.raiseUnsent(ctx, tx, org)
	}
	return a.ID, true, s.enqueue(ctx, tx, a, typeOpened, now)
}

// StormAcknowledged acknowledges the alert of a storm, within the caller's transaction.
func (s *Service) StormAcknowledged(ctx context.Context, tx *store.Tx, org auth.OrgID, id string, by auth.Principal) error {
	const q = `UPDATE alert SET state = 'acknowledged', changed_at = $3, changed_by = $4 WHERE org = $1 AND id = $2 AND state = 'open'`
	return store.Exec(ctx, tx, q, org, id, s.Now().UnixMicro(), by.String())
}

// StormEnded resolves the alert of a storm and queues a follow-up, within the caller's transaction.
func (s *Service) StormEnded(ctx context.Context, tx *store.Tx, org auth.OrgID, x Storm) error {
	tx.OnCommit(s.outbox.Wake)
	a, now := x.alert(org, typeResolved), s.Now().UTC()
	const q = `UPDATE alert SET state = 'resolved', changed_at = $3, summary = $4 WHERE org = $1 AND id = $2`
	if err := sealed.Exec(ctx, tx, q, org, a.ID, now.UnixMicro(), sealed.AlertSummary.Arg(a.Summary, org, a.ID)); err != nil {
		return err
	}
	return s.enqueue(ctx, tx, a, typeResolved, now)
}
