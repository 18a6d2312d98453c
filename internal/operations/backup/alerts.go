package backup

import (
	"context"
	"encoding/hex"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The alerts about a place. They name neither the place nor another organisation.
var (
	filesDamaged   = alert.Alert{Rule: "backup.damaged", Summary: "Files in a place for backups were damaged. The server writes again those that it can."}
	backupsDamaged = alert.Alert{Rule: "backup.damaged", Summary: "A backup is damaged, and cannot be restored whole."}
	backupsMissing = alert.Alert{Rule: "backup.damaged", Summary: "Backups have disappeared from a place. The server's log names them."}
	pruneFailed    = alert.Alert{Rule: "backup.undeleted", Summary: "Old backups cannot be deleted."}
	pruneLocked    = alert.Alert{Rule: "backup.undeleted", Summary: "Object Lock keeps old backups. They will be deleted when their lock ends."}
	rollbackFound  = alert.Alert{Rule: "storage.rollback", Summary: "A place for backups has seen a later state of this server. No backups are made there."}
	shredFailed    = alert.Alert{Rule: "backup.undeleted", Summary: "A deleted organisation cannot be erased from the backups yet."}
	orgRevived     = alert.Alert{Rule: "backup.undeleted", Summary: "A restore has brought back a deleted organisation. A place does not back it up."}

	settingsOutdated = alert.Alert{Rule: "storage.rollback",
		Summary: "The settings of backups had gone back in time. The server's administrator sees what was changed on the Backups page."}
)

func overdue(problem string) alert.Alert {
	return alert.Alert{Rule: "backup.overdue", Summary: problem}
}

// warn raises an alert in the server's first organisation. That organisation may have members who do not
// administer the server, so only the log names the place.
func (s *Service) warn(ctx context.Context, address string, a alert.Alert) {
	if ctx.Err() != nil {
		return // the server is stopping, which is the cause
	}
	s.Log.Error("backup: "+a.Summary, "place", address)
	org, err := store.Read(store.ForAll(ctx), s.DB, func(tx *store.Tx) (auth.OrgID, error) {
		return records.FirstOrg(ctx, tx)
	})
	if err == nil {
		a.Org = org
		a.Subject = s.subjectOf(address, a)
		err = s.Alerts.Raise(ctx, a)
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Error("backup: cannot raise the alert", "err", err)
	}
}

func (s *Service) subjectOf(address string, a alert.Alert) string {
	return "backup:" + hex.EncodeToString(s.Ring.MAC("backup alert", []byte(address+a.Summary))[:3])
}

// resolveAlerts resolves the alerts about places that are in order again, or no longer used. Only Run calls it.
func (s *Service) resolveAlerts(ctx context.Context) error {
	holds := func(ctx context.Context, a alert.Alert) (bool, error) {
		set, err := s.settings(ctx)
		if err != nil {
			return false, err
		}
		for _, t := range set.Targets {
			if s.subjectOf(t.Address, a) != a.Subject {
				continue
			}
			if t.warrants(a) {
				return true, nil
			}
			delete(s.warned, t.Address+a.Summary) // if the problem returns, warn again
		}
		return false, nil
	}
	return s.Alerts.Recheck(ctx, holds, "backup.overdue", "backup.undeleted")
}

// warrants reports whether an alert about the place is to stay open.
func (t *target) warrants(a alert.Alert) bool {
	switch a.Summary {
	case pruneFailed.Summary:
		return t.PruneError != ""
	case pruneLocked.Summary:
		return t.Locked > 0
	case shredFailed.Summary:
		return len(t.Pending) > 0
	case orgRevived.Summary:
		return len(t.Revived) > 0
	}
	return t.Problem(time.Now()) != ""
}

// remind is warn at most once a day. Only Run and its jobs call it.
func (s *Service) remind(ctx context.Context, address string, a alert.Alert) {
	if time.Since(s.warned[address+a.Summary]) > remindAfter {
		s.warned[address+a.Summary] = time.Now()
		s.warn(ctx, address, a)
	}
}

// promoted tells organisations of a promotion, as in RecordPromotion.
func promoted(complete, at time.Time) alert.Alert {
	return alert.Alert{Rule: "cluster.promoted", Subject: "takeover at " + at.UTC().Format("2006-01-02 15.04.05 UTC"),
		Summary: "A standby region has taken over. " + missingAfter(complete)}
}

// rolledBack tells organisations of a rollback that the operator has accepted.
func rolledBack(complete, at time.Time) alert.Alert {
	return alert.Alert{Rule: "storage.rollback", Subject: "start at " + at.UTC().Format("2006-01-02 15.04.05 UTC"),
		Summary: "The server goes on from an earlier state. " + missingAfter(complete)}
}

func missingAfter(complete time.Time) string {
	missing := "Recent changes, messages and readings"
	if !complete.IsZero() {
		missing = "Changes, messages and readings after " + complete.UTC().Format("2006-01-02 15:04:05 UTC")
	}
	return missing + " may be missing, including revocations, erasures and unsubscriptions from e-mail."
}
