package alarm

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// When a rule raises alarms for many devices, they are grouped as in Alertmanager. Each is stored and
// published, but they share one alert, and a batch has one audit record. The count in alarm_storm
// commits with the alarms, and the notified count with the alert, so a crash loses or repeats neither.
// Each contact is sent its own count; see bundle.go.
const (
	stormAbove    = 20               // devices within groupInterval
	groupWait     = 10 * time.Second // before the first notification
	groupInterval = 5 * time.Minute  // between notifications, while alarms keep coming
	quietWait     = 40 * time.Second // after the last of them
)

// inStorm reports whether a batch of new alarms begins or continues a storm.
func (s *Service) inStorm(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []change) (bool, error) {
	r, since := batch[0].rule, s.now().Add(-groupInterval)
	maps.DeleteFunc(r.recent, func(_ string, at time.Time) bool { return at.Before(since) })
	sources := len(r.recent)
	for _, c := range batch {
		if r.recent[c.source].IsZero() {
			sources++
		}
	}
	if sources > stormAbove {
		return true, nil
	}
	var continues bool
	const q = `SELECT EXISTS (SELECT 1 FROM alarm_storm WHERE org = $1 AND rule = $2 AND raised_at > $3)`
	err := tx.QueryRowContext(ctx, q, org, r.Name, since.UnixMicro()).Scan(&continues)
	return continues, err
}

// stormAlert returns the ID of the alert of a rule's storm, or a new one.
func stormAlert(ctx context.Context, tx *store.Tx, org auth.OrgID, rule string) (string, error) {
	id := uuid.NewV7()
	const q = `SELECT COALESCE((SELECT alert FROM alarm_storm WHERE org = $1 AND rule = $2 AND alert <> ''), $3)`
	return store.Value[string](ctx, tx, q, org, rule, id.String())
}

// growStorm counts new alarms of a storm.
func (s *Service) growStorm(ctx context.Context, tx *store.Tx, r *running, raised int) error {
	org := r.board.org
	r.board.storming = true
	id, err := stormAlert(ctx, tx, org, r.Name)
	if err != nil {
		return err
	}
	const q = `INSERT INTO alarm_storm (org, rule, severity, wording, raised, raised_at, due_at, alert) VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
		ON CONFLICT (org, rule) DO UPDATE SET severity = $3, wording = $4, raised = alarm_storm.raised + $5, raised_at = $6,
			due_at = CASE WHEN alarm_storm.raised = alarm_storm.notified AND alarm_storm.due_at < $7 THEN $7 ELSE alarm_storm.due_at END`
	now := s.now()
	err = store.Exec(ctx, tx, q, org, r.Name, string(r.Severity), r.whole().PublicCondition(), raised, now.UnixMicro(), now.Add(groupWait).UnixMicro(), id)
	if err != nil {
		return err
	}
	return self.Record(ctx, tx, org, "alarm.raise", r.Name, map[string]any{"rule": r.Name, "count": raised})
}

// clearGrouped clears the grouped alarms of a batch that need no follow-up of their own, and returns the other changes.
func (s *Service) clearGrouped(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []change) (singles []change, err error) {
	rule, reason := batch[0].rule.Name, batch[0].reason
	for some := range slices.Chunk(batch, rowsAtOnce) {
		q := iam.Statement{Args: []any{org, rule, s.stamp(), reason, batch[0].rule.Part}}
		var sources, heard []string
		for _, c := range some {
			source := q.Arg(c.source)
			sources = append(sources, source)
			heard = append(heard, "WHEN "+source+" THEN "+q.Arg(c.heard*1000))
		}
		query := `UPDATE alarm SET state = 'cleared', cleared_at = $3, reason = $4, reading_at = CASE source ` + strings.Join(heard, " ") + ` ELSE reading_at END
			WHERE org = $1 AND rule = $2 AND cleared_at = 0 AND part = $5 AND grouped AND told NOT LIKE '%` + toContact + `%'
			AND source IN (` + strings.Join(sources, ", ") + `) RETURNING source`
		cleared, err := store.Column[string](ctx, tx, query, q.Args...)
		if err != nil {
			return nil, err
		}
		tx.Announce(store.Change{Org: string(org), Kind: store.Alarms})
		var done []change
		for _, c := range some {
			if slices.Contains(cleared, c.source) {
				done = append(done, c)
			} else {
				singles = append(singles, c)
			}
		}
		if err := s.reportCleared(ctx, tx, org, &batch[0].rule.Rule, done...); err != nil {
			return nil, err
		}
	}
	if len(singles) == len(batch) {
		return singles, nil
	}
	detail := map[string]any{"rule": rule, "count": len(batch) - len(singles)}
	if reason != "" {
		detail["reason"] = reason
	}
	return singles, self.Record(ctx, tx, org, "alarm.clear", rule, detail)
}

// A storm is a row of alarm_storm.
type storm struct {
	alert.Storm
	notified int64
	due      int64
	firing   bool
}

// notifyStorms updates the alerts of storms when an update is due. A storm's end is reported at once, but never before its start.
func (s *Service) notifyStorms(ctx context.Context, b *board) error {
	if !b.storming {
		return nil
	}
	const q = `SELECT alert, rule, wording, severity, raised, notified, due_at,
		EXISTS (SELECT 1 FROM alarm a WHERE a.org = $1 AND a.rule = s.rule AND a.cleared_at = 0 AND a.grouped) FROM alarm_storm s WHERE org = $1`
	fields := func(x *storm) []any {
		return []any{&x.Alert, &x.Rule, &x.Condition, &x.Severity, &x.Count, &x.notified, &x.due, &x.firing}
	}
	storms, err := store.Collect(ctx, s.DB, fields, q, b.org)
	if err != nil {
		return err
	}
	b.storming = len(storms) > 0
	for _, x := range storms {
		wait := time.UnixMicro(x.due).Sub(s.now())
		due := wait <= 0 || wait > groupInterval // or the clock was set back
		switch {
		case !x.firing && x.notified > 0:
			err = s.DB.Update(ctx, func(tx *store.Tx) error { return s.endStorm(ctx, tx, b.org, x) })
		case due && x.Count > x.notified:
			err = s.DB.Update(ctx, func(tx *store.Tx) error { return s.notifyStorm(ctx, tx, b.org, x) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// notifyStorm puts a storm's count into its alert.
func (s *Service) notifyStorm(ctx context.Context, tx *store.Tx, org auth.OrgID, x storm) (err error) {
	if x.Alert, err = stormAlert(ctx, tx, org, x.Rule); err != nil {
		return err
	}
	if err := s.Alerts.StormGrew(ctx, tx, org, x.Storm); err != nil {
		return err
	}
	const q = `UPDATE alarm_storm SET alert = $3, notified = $4, due_at = $5 WHERE org = $1 AND rule = $2`
	return store.Exec(ctx, tx, q, org, x.Rule, x.Alert, x.Count, s.now().Add(groupInterval).UnixMicro())
}

func (s *Service) endStorm(ctx context.Context, tx *store.Tx, org auth.OrgID, x storm) error {
	if err := s.Alerts.StormEnded(ctx, tx, org, x.Storm); err != nil {
		return err
	}
	return store.Exec(ctx, tx, `DELETE FROM alarm_storm WHERE org = $1 AND rule = $2`, org, x.Rule)
}
