package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"os"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/backup/archive"
	"github.com/keepmq/keepmq/internal/store"
)

const (
	every       = 12 * time.Hour
	backupLate  = 2*every + 2*time.Hour
	drillLate   = 35 * 24 * time.Hour
	lookEvery   = 10 * time.Second
	retryAfter  = 15 * time.Minute
	remindAfter = 24 * time.Hour

	drillFailed = "The last drill failed."
)

// Problem says what is overdue in a place, or is "".
func (p Place) Problem(now time.Time) string {
	switch {
	case now.Sub(cmp.Or(p.Last(), p.Added)) > backupLate:
		return "There has been no backup for more than 26 hours."
	case p.Drill.Error != "":
		return drillFailed
	case now.Sub(cmp.Or(p.Drill.Time, p.Added)) > drillLate:
		return "There has been no drill for more than 35 days."
	}
	return ""
}

// Run does jobs, scheduled backups and pending deletions until ctx ends.
func (s *Service) Run(ctx context.Context) {
	_ = os.RemoveAll(s.scratch()) // left by a crash; if it stays, its next use says so
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	failed, warned := map[string]time.Time{}, map[string]time.Time{}
	look := func() {
		err := s.each(ctx, func(set *settings, t *target) (err error) {
			due := time.Since(t.Last()) >= every
			if (due || len(t.Pending) > 0) && time.Since(failed[t.Address]) > retryAfter {
				if err = s.catchUp(ctx, set, t, due); err == nil {
					return nil
				}
				failed[t.Address] = time.Now()
			}
			if problem := t.Problem(time.Now()); problem != "" && time.Since(warned[t.Address+problem]) > remindAfter {
				warned[t.Address+problem] = time.Now()
				s.warn(ctx, t.Address, problem)
			}
			return err
		})
		if err != nil && !errors.Is(err, errNoPlace) && ctx.Err() == nil {
			s.Log.Error("backup failed; will retry", "err", err)
		}
	}
	for look(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case j := <-s.waiting:
			s.do(ctx, j)
		case <-tick.C:
			look()
		}
	}
}

func (s *Service) catchUp(ctx context.Context, set *settings, t *target, due bool) error {
	return s.visit(ctx, t, false, func(in archive.Archive) error {
		if !due {
			return nil
		}
		return s.backUp(ctx, system(), set, t, in)
	})
}

// warn raises an alert in the server's first organisation. That may have members
// who do not administer the server, so only the log names the place.
func (s *Service) warn(ctx context.Context, address, problem string) {
	s.Log.Error("backup: "+problem, "place", address)
	var org auth.OrgID
	err := s.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT org FROM installation`).Scan(&org)
	})
	if err == nil {
		err = s.Alerts.Raise(ctx, alert.Alert{Org: org, Rule: "backup.overdue", Summary: problem,
			Subject: "backup:" + hex.EncodeToString(s.Ring.MAC("backup alert", []byte(address+problem))[:3])})
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Error("backup: cannot raise the alert", "err", err)
	}
}
