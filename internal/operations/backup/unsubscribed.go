package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmq/keepmq/internal/base/release"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The operator can repeat a revocation after a restore, but only its recipient can unsubscribe from e-mail. The restore of one
// organisation learns of later unsubscriptions from the running server. The restore of a server has only the later backups.

// maxLaterLoads bounds how many later backups are loaded in vain, because each takes as long as the restored state.
const maxLaterLoads = 3

// Unsubscriptions says how far the restore of a server knows who has unsubscribed from e-mail.
type Unsubscriptions struct {
	Until  time.Time // of the newest backup that was read; zero if the restored one has no contacts
	Unread error     // why a newer one was not, or nil
}

// keepUnsubscribed copies unsubscriptions into the restored state, from the newest later backup that can be read. Damage to a
// later backup may be the very reason for this restore, so it is reported and is no failure.
func (src *Source) keepUnsubscribed(ctx context.Context, dir string, restored store.DB) error {
	if src.Rows("contact")+src.Rows("alert_setting") == 0 {
		return nil
	}
	src.Unsubscriptions.Until = src.Time
	loads := 0
	for b, err := range src.backup.Later(ctx, time.Now()) {
		var later *Source
		if err == nil {
			later, err = src.unlockLater(ctx, b)
		}
		if err == nil {
			loads++
			err = src.copyUnsubscribed(ctx, later, filepath.Join(dir, "later"), restored)
		}
		if err == nil {
			src.Unsubscriptions.Until = later.Time
			break
		}
		if src.Unsubscriptions.Unread == nil {
			src.Unsubscriptions.Unread = err
		}
		if loads == maxLaterLoads {
			break
		}
	}
	return ctx.Err()
}

// unlockLater opens a later backup for the organisations that src restores.
func (src *Source) unlockLater(ctx context.Context, b archive.Backup) (*Source, error) {
	later, err := Unlock(ctx, b, src.operator)
	if err != nil {
		return nil, err
	}
	if err := later.Check(release.Format); err != nil {
		return nil, err
	}
	if src.single {
		return later, later.Only(string(src.Orgs()[0]))
	}
	return later, nil
}

// copyUnsubscribed loads the state of a later backup into the new folder scratch, and deletes that afterwards.
func (src *Source) copyUnsubscribed(ctx context.Context, later *Source, scratch string, restored store.DB) (err error) {
	if err := os.Mkdir(scratch, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	state, err := later.LoadState(ctx, filepath.Join(scratch, "state.db"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	ring, err := later.openOwnRing(ctx, state)
	if err != nil {
		return err
	}
	sealed.Use(state, ring)
	if err := alert.MoveOldAddresses(ctx, restored); err != nil { // or the first start would do that, too late
		return err
	}
	for _, org := range src.Orgs() {
		if later.parts[string(org)] == nil {
			err = errors.Join(err, fmt.Errorf("it lacks organisation %s", org))
			continue
		}
		err = errors.Join(err, alert.KeepUnsubscribed(store.ForOrg(ctx, string(org)), state, restored, org, src.Time))
	}
	return err
}
