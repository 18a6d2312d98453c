package sealed

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// The steps that Upgrade, UpgradeURLs and UpgradeDevices record. Package sqlite reads these, to know when to rebuild its file.
const (
	stepFound        = "found clear text"
	stepDone         = "done"
	stepFoundURLs    = "found clear URLs"
	stepDoneURLs     = "URLs done"
	stepFoundDevices = "found clear details"
	stepDoneDevices  = "details done"
)

// Upgrade seals the values that earlier releases stored in the clear, and then calls indexLog, which finishes the audit log.
// It may run while the server does, continues where it was interrupted, and costs one query once it has finished.
// If indexLog is nil, it leaves the audit log to a later call.
func Upgrade(ctx context.Context, db store.DB, indexLog func(context.Context) error) error {
	ctx = store.ForAll(ctx)
	done, err := Upgraded(ctx, db)
	if err != nil || done {
		return err
	}
	// Rows that are sealed are skipped quickly, so only the end is recorded.
	// If one column fails, as with an organisation's damaged key, the other columns are still sealed.
	var failures []error
	for _, c := range personalColumns {
		if c == AuditRecord && indexLog == nil {
			continue
		}
		failures = append(failures, c.sealOld(ctx, db, stepFound))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if indexLog != nil {
		failures = append(failures, indexLog(ctx))
	}
	if err := errors.Join(failures...); err != nil || indexLog == nil {
		return err
	}
	return db.Update(ctx, func(tx *store.Tx) error { return record(ctx, tx, stepDone) })
}

// UpgradeDevices is Upgrade for the details of devices. sealRest converts what has moved to another column.
// All that it seals belongs to a log entry, whose message is found here too.
func UpgradeDevices(ctx context.Context, db store.DB, sealRest func(context.Context) error) error {
	ctx = store.ForAll(ctx)
	done, err := recorded(ctx, db, stepDoneDevices)
	if err != nil || done {
		return err
	}
	var failures []error
	for _, c := range deviceColumns {
		failures = append(failures, c.sealOld(ctx, db, stepFoundDevices))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	failures = append(failures, sealRest(ctx))
	if err := errors.Join(failures...); err != nil {
		return err
	}
	return db.Update(ctx, func(tx *store.Tx) error { return record(ctx, tx, stepDoneDevices) })
}

// Upgraded reports whether Upgrade has finished.
func Upgraded(ctx context.Context, from store.Viewer) (bool, error) {
	return recorded(ctx, from, stepDone)
}

func recorded(ctx context.Context, from store.Viewer, step string) (bool, error) {
	return store.Value[bool](ctx, from, `SELECT EXISTS (SELECT 1 FROM sealing_step WHERE name = $1)`, step)
}

// UpgradeURLs calls redact, which removes the URLs of webhooks from the audit log, unless that has succeeded before.
func UpgradeURLs(ctx context.Context, db store.DB, redact func() error) error {
	done, err := recorded(ctx, db, stepDoneURLs)
	if err != nil || done {
		return err
	}
	if err := redact(); err != nil {
		return err
	}
	return db.Update(ctx, func(tx *store.Tx) error { return record(ctx, tx, stepDoneURLs) })
}

// NoteClearURL records that tx replaces a URL which was stored in the clear.
func NoteClearURL(ctx context.Context, tx *store.Tx) error { return record(ctx, tx, stepFoundURLs) }

// sealOld seals the values that are in the clear, and records the step found with the first of them.
func (c *Column) sealOld(ctx context.Context, db store.DB, found string) error {
	var noted *store.Tx
	return c.visit(ctx, db.Update, "substr("+c.Name+", 1, 1) <> '"+mark+"'", func(tx *store.Tx, x Cell) error {
		if noted != tx {
			noted = tx
			if err := record(ctx, tx, found); err != nil {
				return err
			}
		}
		return x.Set(ctx, tx, x.Value)
	})
}

func record(ctx context.Context, tx *store.Tx, step string) error {
	return store.Exec(ctx, tx, `INSERT INTO sealing_step (name) VALUES ($1) ON CONFLICT (name) DO NOTHING`, step)
}

// Unseal stores all sealed values in the clear, as earlier releases did. It is for tests that
// search the tables, tamper with them, or upgrade them.
func Unseal(ctx context.Context, db store.DB) error {
	for _, c := range Columns {
		set := c.Name + " = $1"
		if c.Hashed {
			set += ", sealed_" + c.Name + " = ''"
		}
		query := `UPDATE ` + c.Table + ` SET ` + set + ` WHERE ` + c.compareKey("=", 1)
		err := c.visit(ctx, db.Update, "substr("+c.Name+", 1, 1) = '"+mark+"'", func(tx *store.Tx, x Cell) error {
			return store.Exec(ctx, tx, query, append([]any{x.Value}, x.key...)...)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
