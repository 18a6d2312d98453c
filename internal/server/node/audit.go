package node

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// checkAudit is how often the server verifies its own audit record.
const checkAudit = 24 * time.Hour

// keepAudit removes the texts of old audit records, soon after the start and
// then every hour, until ctx ends. Then it looks whether the record is whole, if it has
// not done so for a day, or was not content the last time.
func (s *state) keepAudit(ctx context.Context) {
	upkeep := func(ctx context.Context) error {
		removed, err := s.audit.Prune(ctx, s.config.Audit.KeepDays)
		switch {
		case errors.Is(err, audit.ErrReading):
			s.log.Info("old audit records stay for now: the log is being exported", "removed", removed)
		case err != nil && ctx.Err() == nil:
			s.log.Error("old audit records could not be removed", "removed", removed, "err", err)
		case removed > 0:
			s.log.Info("old audit records removed", "removed", removed)
		}
		if last := s.audit.Checked(); last == nil || last.Err != nil || time.Since(last.At) >= checkAudit {
			if c := s.audit.Check(ctx); c.Err != nil && ctx.Err() == nil {
				s.log.Error("the audit log is damaged, or could not be checked", "records", c.Records, "err", c.Err)
			}
		}
		return nil
	}
	sleep.For(ctx, time.Minute)
	background.Run(ctx, s.log, background.Job{Do: upkeep, AtStart: true, Every: time.Hour})
}
