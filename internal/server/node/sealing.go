package node

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/sealed"
)

// sealAtStart is how long a start waits for sealing. A large audit log takes longer, and its
// rest is sealed while the server runs.
const sealAtStart = 10 * time.Second

// sealOldData seals the data that an earlier release stored unencrypted, and has SQLite erase the
// clear text. A failure does not stop the start, because unsealed data is still readable.
func (s *state) sealOldData(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, sealAtStart)
	defer cancel()
	if err := s.sealOld(limited); err != nil {
		s.log.Warn("personal data from an earlier release is not all sealed yet; sealing continues in the background", "reason", err)
		s.sealing = true
		return
	}
	db, ok := s.db.(interface{ Scrub(context.Context) error })
	if !ok {
		return
	}
	if err := db.Scrub(ctx); err != nil {
		s.log.Warn("the database file may still hold clear text from an earlier release; free as much space as it takes, and restart", "err", err)
	}
}

// keepSealing seals the data that sealOldData did not finish.
func (s *state) keepSealing(ctx context.Context) {
	seal := background.Job{
		Do:      s.sealOld,
		Retry:   sleep.Backoff{Min: time.Second, Max: 10 * time.Minute},
		Failure: "cannot seal personal data from an earlier release; retrying",
	}
	if s.sealing && background.UntilDone(ctx, s.log, seal) {
		s.log.Info("personal data from an earlier release is sealed; the next start removes the last clear text from the database file")
	}
}

// sealOld seals personal data and the URLs of webhooks. A failure with one does not hold up the other.
func (s *state) sealOld(ctx context.Context) error {
	personal := s.audit.SealOld(ctx)
	addresses := alert.MoveOldAddresses(context.WithoutCancel(ctx), s.db) // no timeout, or these addresses would miss alerts
	urls := sealed.UpgradeURLs(ctx, s.db, func() error {
		stored := alert.SealOldURLs(ctx, s.db, s.ring)
		return errors.Join(stored, alert.RedactOldURLs(ctx, s.audit))
	})
	return errors.Join(personal, addresses, urls)
}
