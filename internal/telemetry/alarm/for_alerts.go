package alarm

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// forAlerts implements alert.Alarms. It is a type of its own because its methods check no permission.
type forAlerts struct{ s *Service }

func (f forAlerts) FollowAlert(ctx context.Context, tx *store.Tx, by iam.Actor, org auth.OrgID, id string, acknowledged bool) error {
	tx.OnCommit(func() { f.s.board(org).dispatcher.wakeBy(f.s.now()) }) // a reopened alarm escalates again
	return f.s.followAlert(ctx, tx, by, org, id, acknowledged)
}

func (f forAlerts) ContactsChanged(org auth.OrgID, renamed bool) {
	if renamed {
		f.s.Reload(org)
	}
	if b, found := f.s.boards.Load(org); found {
		b.(*board).dispatcher.version.Add(1)
	}
}

func (forAlerts) NamedByRules(ctx context.Context, from store.Viewer, org auth.OrgID) (map[string][]string, error) {
	rules, err := readRules(ctx, from, org)
	named := map[string][]string{}
	for _, r := range rules {
		named[r.Name] = r.contacts()
	}
	return named, err
}

func (f forAlerts) Current(ctx context.Context, org auth.OrgID, id string) (now alert.CurrentAlarm, err error) {
	err = f.s.DB.View(ctx, func(tx *store.Tx) error {
		found, err := queryAlarms(ctx, tx, `SELECT `+columns+` FROM alarm WHERE org = $1 AND id = $2`, org, id)
		if err != nil || len(found) == 0 {
			return err
		}
		a := found[0]
		now = alert.CurrentAlarm{Source: a.Source, Active: a.State == Active, Severity: alert.Severity(a.Severity),
			Raised: a.Raised, Cleared: a.Cleared, Notice: a.storedNotice()}
		now.Notice.Reason = a.Reason
		const successor = `SELECT COALESCE(MAX(id), '') FROM alarm WHERE org = $1 AND rule = $2 AND source = $3 AND cleared_at = 0
			AND part = $5 AND id || '' <> $4`
		if now.Successor, err = store.Value[string](ctx, tx, successor, org, a.Rule, a.Source, id, a.part); err != nil {
			return err
		}
		facts, err := devices.ReadFacts(ctx, tx, org, now.Source)
		now.Device = facts[now.Source]
		return err
	})
	return now, err
}

func (f forAlerts) FollowUpFor(ctx context.Context, org auth.OrgID, id, contact string) (stands bool, err error) {
	b := f.s.board(org)
	b.mu.Lock() // routing writes the column told under this lock
	defer b.mu.Unlock()
	err = f.s.DB.Update(ctx, func(tx *store.Tx) error {
		found, err := queryAlarms(ctx, tx, `SELECT `+columns+` FROM alarm WHERE org = $1 AND id = $2 AND cleared_at = 0`, org, id)
		stands = len(found) > 0
		if err != nil || !stands || found[0].told.has(toContact+contact) {
			return err
		}
		found[0].told[toContact+contact] = mark{}
		return store.Exec(ctx, tx, `UPDATE alarm SET told = $3 WHERE org = $1 AND id = $2`, org, id, found[0].told.String())
	})
	return stands, err
}

// withinReach returns the condition for the alarms of the devices in a reach, and adds its arguments to q.
func withinReach(q *iam.Statement, reach devices.Reach) string {
	var names string
	names, q.Args = reach.Names(q.Args)
	since := reach.SinceSQL(q, "alarm.source", records.HandoverDate)
	return amongNames(names) + " AND raised_at >= " + since
}

// amongNames returns the condition that an alarm is of a device whose type and id a query selects.
func amongNames(query string) string {
	return "source IN (SELECT n.type || ':' || n.id FROM (" + query + ") n)"
}

func (f forAlerts) EachRaised(ctx context.Context, org auth.OrgID, reach devices.Reach, after, until time.Time, limit int,
	fn func(alert.AlarmNotice, alert.Severity, bool),
) error {
	q := iam.Statement{Args: []any{org, after.UnixMicro(), until.UnixMicro(), limit}}
	const known = `CASE found_at WHEN 0 THEN raised_at ELSE found_at END`
	where := `org = $1 AND ` + known + ` > $2 AND ` + known + ` <= $3 AND ` + withinReach(&q, reach) + ` ORDER BY raised_at DESC LIMIT $4`
	all, err := f.s.selectAlarms(ctx, where, q.Args...)
	for _, a := range all {
		fn(a.storedNotice(), alert.Severity(a.Severity), a.State == Cleared)
	}
	return err
}
