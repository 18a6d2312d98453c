package sqlite

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/ballast"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// codeIndexSize says that the log's index could not grow.
const codeIndexSize = codeIO | 19<<8

// UseReserve lets updates take space from r when the disk is full. Call it before
// the first one.
func (db *DB) UseReserve(r *ballast.Reserve) { db.reserve = r }

// updateWithReserve runs an update, and again with more space while the disk is full.
func (db *DB) updateWithReserve(ctx context.Context, fn func(*store.Tx) error) error {
	if db.reserve == nil {
		return db.update(ctx, fn)
	}
	for slices := 1; ; slices *= 2 {
		var priority store.Priority
		err := db.update(ctx, func(tx *store.Tx) error {
			err := fn(tx)
			if priority = tx.Priority(); err == nil && priority == store.Ordinary && db.reserve.Critical() {
				return errs.E(errs.Unavailable, "%s. Revoking, locking and deleting still work", fullDisk)
			}
			return err
		})
		if !IsFull(err) {
			return err
		}
		for i := range slices {
			if !db.reserve.Release(priority == store.Urgent) && i == 0 {
				return err
			}
		}
		_ = db.checkpoint(1) // if it succeeds, the log starts over in the space that it has
	}
}
