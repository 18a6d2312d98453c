package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The types of what a webhook is sent about alerts.
const (
	typeOpened   = "alert.opened"
	typeResolved = "alert.resolved" // for alarms and other conditions
	typeTest     = "alert.test"
)

// acknowledgeHint ends the summary of an alarm's alert, and is followed by the alarm's ID.
const acknowledgeHint = " To acknowledge: keepmq alarm ack "

// An AlarmNotice is what notifications say about an alarm. Its JSON goes to webhooks.
type AlarmNotice struct {
	ID        string `json:"id"`
	Rule      string `json:"rule"`
	Device    string `json:"device"`
	Channel   string `json:"channel,omitempty"`
	Condition string `json:"condition"`
	// Count is the number of alarms in a storm. Such a notice has no Device, and the ID of its alert.
	Count int64 `json:"count,omitempty"`
	// Value or Text is the reading that raised or cleared the alarm, if one did.
	Value json.Number `json:"value,omitempty"`
	Text  string      `json:"text,omitempty"`
	// These are for people, and are set if the device's type describes the channel. StateName names the reading.
	Label             string `json:"label,omitempty"`
	Unit              string `json:"unit,omitempty"`
	StateName         string `json:"state_name,omitempty"`
	LabelledCondition string `json:"labelled_condition,omitempty"`
	// Withheld says that there was a reading, which the recipient may not see.
	Withheld bool `json:"withheld,omitempty"`
	// Reason says why the alarm cleared, if no reading cleared it.
	Reason string `json:"reason,omitempty"`
	// URL is the alarm's page. It is set when the notice is sent.
	URL string `json:"url,omitempty"`
}

// reading returns the reading as a sentence quotes it, or "".
func (n AlarmNotice) reading() string {
	if n.Text != "" {
		return safetext.Quote(n.Text)
	}
	return string(n.Value)
}

// Summary says in one sentence why the alarm was raised.
func (n AlarmNotice) Summary() string {
	if n.reading() == "" {
		return n.Condition + "."
	}
	return QuoteReading(n.Condition, n.reading())
}

// clearedSummary says in one sentence why the alarm cleared.
func (n AlarmNotice) clearedSummary() string {
	if n.Reason != "" {
		return "Cleared because " + n.Reason + ": " + n.Summary()
	}
	return endedPrefix + n.Summary()
}

func (n AlarmNotice) alert(org auth.OrgID, severity Severity, summary string) Alert {
	a := map[Severity]Alert{Low: {Rule: "alarm.low"}, Medium: {Rule: "alarm.medium"}, High: {Rule: "alarm.high"}}[severity]
	a.Org, a.Alarm, a.notice = org, n.ID, &n
	a.Subject, a.Summary = safetext.Printable(n.Rule+": "+n.Device, maxText), summary
	return a
}

// Brief returns the summary without the command that acknowledges an alarm, for places that have a link.
func (a Alert) Brief() string { return strings.TrimSuffix(a.Summary, acknowledgeHint+a.Alarm) }

// AlarmRaised raises the alert of an alarm, within the caller's transaction. It reports
// whether notifications were queued, which they are not beyond the hourly limit.
func (s *Service) AlarmRaised(ctx context.Context, tx *store.Tx, org auth.OrgID, severity Severity, n AlarmNotice) (notified bool, err error) {
	tx.OnCommit(s.outbox.Wake)
	return s.insert(ctx, tx, n.alert(org, severity, n.Summary()+acknowledgeHint+n.ID), s.Now().UTC())
}

// AlarmAcknowledged acknowledges the alert of an alarm, within the caller's transaction.
func (s *Service) AlarmAcknowledged(ctx context.Context, tx *store.Tx, org auth.OrgID, alarm string, by auth.Principal) error {
	const q = `UPDATE alert SET state = 'acknowledged', changed_at = $3, changed_by = $4 WHERE org = $1 AND alarm = $2 AND state = 'open'`
	return store.Exec(ctx, tx, q, org, alarm, s.Now().UnixMicro(), by.String())
}

// AlarmCleared resolves the alert of an alarm, within the caller's transaction. If the alarm
// was notified, it queues a follow-up. Follow-ups do not count against the hourly limit.
func (s *Service) AlarmCleared(ctx context.Context, tx *store.Tx, org auth.OrgID, severity Severity, n AlarmNotice, notified bool) error {
	now := s.Now().UTC()
	const q = `UPDATE alert SET state = 'resolved', changed_at = $3 WHERE org = $1 AND alarm = $2 RETURNING id`
	ids, err := store.Column[string](ctx, tx, q, org, n.ID, now.UnixMicro())
	if err != nil {
		return fmt.Errorf("resolve alert: %w", err)
	}
	if !notified {
		return nil
	}
	a := n.alert(org, severity, n.clearedSummary())
	a.ID = n.ID // if the alarm has outlived its alert
	if len(ids) > 0 {
		a.ID = ids[0]
	}
	tx.OnCommit(s.outbox.Wake)
	return s.enqueue(ctx, tx, a, typeResolved, now)
}
