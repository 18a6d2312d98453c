package keys

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	watchEvery  = 5 * time.Minute
	remindAfter = 24 * time.Hour
)

// Run checks until ctx ends that every node could unlock its master key. Otherwise an expired
// token or a deleted key would show only at the next start, when it is too late to choose
// another protection. The checks also renew Vault's tokens.
func (s *Service) Run(ctx context.Context) {
	var failedBefore bool
	var alerted time.Time
	check := func(ctx context.Context) error {
		failing, away := s.logLocked(ctx)
		due := failing && failedBefore && time.Since(alerted) > remindAfter
		failedBefore = failing
		if !failing && !away && s.Alerts != nil {
			alerted = time.Time{}
			return s.Alerts.ResolveRule(ctx, "encryption.locked")
		}
		if !due {
			return nil
		}
		if err := s.raise(ctx); err != nil {
			return err
		}
		alerted = time.Now()
		return nil
	}
	background.Run(ctx, s.Log, background.Job{
		Do:      check,
		Next:    background.After(watchEvery),
		Failure: "cannot update the alert about the master key",
	})
}

// logLocked reports whether a running node would be unable to start again, and whether a node could not be asked.
func (s *Service) logLocked(ctx context.Context) (found, away bool) {
	for _, n := range s.checkNodes(ctx) {
		away = away || n.Away
		if !n.Away && n.Problem != "" {
			s.Log.Error("the master key cannot be unlocked; do not restart before that is fixed", "where", n.Name, "err", n.Problem)
			found = true
		}
	}
	return found, away
}

// raise alerts the server's first organisation. That organisation may have members who do not administer the
// server, so the alert has no details.
func (s *Service) raise(ctx context.Context) error {
	if s.Alerts == nil {
		return nil
	}
	a := alert.Alert{Rule: "encryption.locked", Subject: "master key", Summary: "The server cannot unlock its master key. It runs, but could not start again."}
	err := s.DB.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		a.Org, err = records.FirstOrg(ctx, tx)
		return err
	})
	if err != nil {
		return err
	}
	return s.Alerts.Raise(ctx, a)
}
