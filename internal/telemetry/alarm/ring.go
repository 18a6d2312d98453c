package alarm

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	keepCleared = 10_000 // alarms of an organisation
	applyChunk  = 50     // changes in one transaction, so that a storm delays no revocation
)

var self = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: auth.AlarmService}}

// apply stores changes. The caller holds the board's lock.
func (s *Service) apply(ctx context.Context, org auth.OrgID, changes []change) error {
	for chunk := range slices.Chunk(changes, applyChunk) {
		err := s.DB.Update(ctx, func(tx *store.Tx) (err error) {
			for _, c := range chunk {
				if c.firing {
					err = s.ring(ctx, tx, org, c)
				} else {
					err = s.clear(ctx, tx, org, &c.rule.Rule, c)
				}
				if err != nil {
					return err
				}
			}
			return store.Exec(ctx, tx, `DELETE FROM alarm WHERE org = $1 AND cleared_at > 0 AND cleared_at <
				(SELECT cleared_at FROM alarm WHERE org = $1 ORDER BY cleared_at DESC LIMIT 1 OFFSET $2)`, org, keepCleared)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// stillApplies checks what the board learns only with a delay: that the device is still in
// the rule's group and, unless it has just sent an event, that it has not been deleted.
func (c change) stillApplies(ctx context.Context, tx *store.Tx, org auth.OrgID) (applies bool, err error) {
	if gone, err := c.wasSetAside(ctx, tx, org); gone || err != nil {
		return false, err
	}
	typ, id, _ := strings.Cut(c.source, ":")
	switch {
	case c.rule.Group != "":
		applies, err = records.GroupLists(ctx, tx, org, c.rule.Group, typ, id)
	case c.byEvent:
		applies = true
	default:
		if auth.CheckDeviceID("device", id) != nil {
			typ = "" // it is a topic
		}
		const isTopic = `profile <> $2 AND NOT EXISTS (SELECT 1` + records.FromTypes + `WHERE t.org = $1 AND t.id = $3)`
		const q = `SELECT EXISTS (SELECT 1` + records.FromOrg + `AND (` + isTopic + ` OR EXISTS (SELECT 1` + records.FromDevices + `AND type = $3 AND id = $4)))`
		err = tx.QueryRowContext(ctx, q, org, records.ProfileIoT2, typ, id).Scan(&applies)
	}
	return applies, err
}

// notice returns what notifications say about a, which x raised or cleared unless it is nil.
func (a Alarm) notice(channel, condition string, x *tsdb.Reading) alert.AlarmNotice {
	n := alert.AlarmNotice{ID: a.ID, Rule: a.Rule, Device: a.Source, Channel: channel, Condition: condition, Reason: a.Reason}
	if x != nil && x.Text != "" {
		n.Text = reading.PlainText(x.Text)
	} else if x != nil {
		n.Value = json.Number(reading.FormatNumber(x.Value, x.Residue))
	}
	return n
}

func (s *Service) ring(ctx context.Context, tx *store.Tx, org auth.OrgID, c change) error {
	r := c.rule
	applies, err := c.stillApplies(ctx, tx, org)
	if err != nil {
		return err
	}
	if !applies {
		// The watch must not believe in an alarm that was never stored.
		delete(r.watches, c.source)
		delete(r.members, c.source)
		return nil
	}
	a := Alarm{ID: strings.ToLower(rand.Text()[:10]), Rule: r.Name, Source: c.source}
	n := a.notice(r.Channel, r.PublicCondition(), c.reading)
	notified, err := s.Alerts.AlarmRaised(ctx, tx, org, r.Severity, n) // which puts it on the audit record
	if err != nil {
		return err
	}
	tx.OnCommit(s.wake)
	const q = `INSERT INTO alarm (org, id, rule, source, severity, summary, state, raised_at, reading_at, notified) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
	summary := sealed.AlarmSummary.Arg(n.Summary(), org, a.ID)
	return sealed.Exec(ctx, tx, q, org, a.ID, a.Rule, a.Source, string(r.Severity), summary, Active, s.stamp(), c.heard*1000, notified)
}

// stamp returns the time in microseconds, later than any before, so that the alarms of one
// upload keep their order.
func (s *Service) stamp() int64 {
	for {
		last := s.stamped.Load()
		next := s.now().UnixMicro()
		if next <= last && last-next < 1e6 { // unless the clock was set back
			next = last + 1
		}
		if s.stamped.CompareAndSwap(last, next) {
			return next
		}
	}
}

// clear ends the firing alarm of a rule for c's source or, if that is "", for all sources.
func (s *Service) clear(ctx context.Context, tx *store.Tx, org auth.OrgID, r *Rule, c change) error {
	where, args := `org = $1 AND rule = $2 AND cleared_at = 0`, []any{org, r.Name, s.stamp(), c.heard * 1000, c.reason}
	if c.source != "" {
		where, args = where+` AND source = $6`, append(args, c.source)
	}
	all, err := queryAlarms(ctx, tx, `UPDATE alarm SET state = 'cleared', cleared_at = $3, reading_at = $4, reason = $5 WHERE `+where+` RETURNING `+columns, args...)
	if err != nil {
		return err
	}
	tx.OnCommit(s.wake)
	for _, a := range all {
		n := a.notice(r.Channel, alert.ConditionOf(a.Summary), c.reading)
		if err := s.Alerts.AlarmCleared(ctx, tx, org, alert.Severity(a.Severity), n, a.notified); err != nil {
			return err
		}
		detail := map[string]any{"rule": a.Rule}
		if c.reason != "" {
			detail["reason"] = c.reason
		}
		if err := self.Record(ctx, tx, org, "alarm.clear", a.ID, detail); err != nil {
			return err
		}
	}
	return nil
}
