package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dump"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// WriteFiles restores the plain files, among them the master key, into an empty data folder.
func (src *Source) WriteFiles(ctx context.Context, dir string) error {
	err := writeFiles(dir, src.parts[archive.Installation].Stream(ctx, streamFiles))
	return fatalDamage("the master key may be lost, and nothing can be read without it", err)
}

// fatalDamage explains why a restore stops at damage that it cannot work around.
func fatalDamage(reason string, err error) error {
	if archive.IsLost(err) {
		return fmt.Errorf("this backup cannot be restored: %s: %w", reason, err)
	}
	return err
}

// unsafeInPart explains why the SQL state of a part is restored completely or not at all.
const unsafeInPart = "records are damaged, and restoring some of them could undo a revocation or lose a key"

// LoadState restores the SQL state into a new SQLite file. It loads the rows into
// the schema of their time, checks their counts, and then runs the later migrations. It leaves
// out an organisation whose state is damaged, unless only that one was asked for.
func (src *Source) LoadState(ctx context.Context, file string) (*sqlite.DB, error) {
	db, err := sqlite.OpenAt(ctx, file, src.parts[archive.Installation].about.Schema)
	if err != nil {
		return nil, err
	}
	schema, err := dump.ReadSchema(ctx, db)
	if err == nil {
		err = src.load(ctx, db, schema)
	}
	if err = errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	return sqlite.Open(ctx, file)
}

func (src *Source) load(ctx context.Context, db *sqlite.DB, schema dump.Schema) error {
	if src.single {
		return src.loadSingle(store.ForAll(ctx), db, schema)
	}
	for { // each round has one organisation less
		var current auth.OrgID
		err := db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			err := unrecordedIn(ctx, schema, tx, func() error {
				for _, current = range slices.Insert(src.Orgs(), 0, archive.Installation) {
					if err := src.parts[string(current)].Stream(ctx, streamState)(schema.Inserter(ctx, tx)); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
			return src.checkCounts(ctx, tx, schema)
		})
		switch {
		case !archive.IsLost(err):
			return err
		case current == archive.Installation:
			return fatalDamage("the server's own "+unsafeInPart, err)
		}
		src.leaveOut(current, "its "+unsafeInPart)
	}
}

// unrecordedIn is decision.Unrecorded for a schema that may be from before the journal.
func unrecordedIn(ctx context.Context, schema dump.Schema, tx *store.Tx, fn func() error) error {
	if !slices.Contains(schema.Names(), "decision") {
		return fn()
	}
	return decision.Unrecorded(ctx, tx, fn)
}

// loadSingle commits in batches, because one commit of gigabytes would hold up a running server on the same disk.
func (src *Source) loadSingle(ctx context.Context, db *sqlite.DB, schema dump.Schema) error {
	update := func(ctx context.Context, insert func(*store.Tx) error) error {
		return db.Update(ctx, func(tx *store.Tx) error { return unrecordedIn(ctx, schema, tx, func() error { return insert(tx) }) })
	}
	batches := dump.Batches{Size: 10 * restoreBatch, Update: update}
	if err := batches.Insert(ctx, schema, src.parts[archive.Installation].Stream(ctx, streamState)); err != nil {
		return fatalDamage("the server's own "+unsafeInPart, err)
	}
	org := string(src.Orgs()[0])
	if err := batches.Insert(ctx, schema, src.parts[org].Stream(ctx, streamState)); err != nil {
		return fatalDamage("organisation "+org+": its "+unsafeInPart, err)
	}
	return db.View(ctx, func(tx *store.Tx) error { return src.checkCounts(ctx, tx, schema) })
}

func (src *Source) checkCounts(ctx context.Context, tx *store.Tx, schema dump.Schema) error {
	found, err := schema.Count(ctx, tx)
	if err != nil {
		return err
	}
	for _, p := range src.parts {
		for table, n := range p.about.Rows {
			found[table] -= n
		}
	}
	return balanced(found)
}

// Finish restores messages, history and artifacts into the new stores around the result of
// LoadState, repeats the later decisions, and records the restore there. dir is their data folder.
func (src *Source) Finish(ctx context.Context, dir string, into Stores, rules decision.Rules) error {
	for _, org := range src.Orgs() {
		if err := src.fill(ctx, org, dir, into); err != nil {
			return err
		}
	}
	if err := src.noteIncomplete(ctx, into.DB); err != nil {
		return err
	}
	if err := src.repeatLater(ctx, dir, into, rules); err != nil {
		return err
	}
	if err := src.checkLosses(); err != nil {
		return err
	}
	gap := newGap(src.Time)
	err := into.change(ctx, func(tx *store.Tx, set *settings) (err error) {
		for _, t := range set.Targets {
			t.Tokens = []string{tokenRestored} // the original may still run
		}
		set.KnownUpTo = src.Later.knownUpTo
		if src.partial { // its backups must not push out the complete ones
			set.Targets = nil
		}
		for _, org := range src.Deleted {
			err = errors.Join(err, records.RetireOrg(ctx, tx, auth.OrgID(org), time.Now()))
		}
		for _, org := range src.Orgs() {
			record := func() error { return gap.record(ctx, tx, system(), org, src) } // what it pauses, nobody has decided
			err = errors.Join(err, decision.Unrecorded(ctx, tx, record))
		}
		if err != nil {
			return err
		}
		return src.quarantineLost(ctx, tx)
	})
	if err != nil {
		return err
	}
	return into.noteRestoredJournal(ctx)
}

// noteRestoredJournal records where the restored journal ends, so that the new server can tell its own decisions from it.
func (s Stores) noteRestoredJournal(ctx context.Context) error {
	if err := decision.Stamp(ctx, s.DB, 0); err != nil {
		return err
	}
	latest, err := decision.Latest(store.ForAll(ctx), s.DB)
	if err != nil {
		return err
	}
	return s.change(ctx, func(_ *store.Tx, set *settings) error {
		set.RestoredUpTo = latest
		return nil
	})
}

// noteIncomplete adds a loss for each organisation that the server had only partly restored when it made the backup.
// It asks the state, because the index of an older backup does not say so.
func (src *Source) noteIncomplete(ctx context.Context, state store.DB) error {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), state, records.RestoringOrgs+` ORDER BY id`)
	if err != nil {
		return err
	}
	for _, org := range orgs {
		src.lose(org, "an unknown part, because it was only partly restored when the backup was made; "+
			"it stays disabled until you restore it from an earlier backup with --org and --at")
		src.losses[len(src.losses)-1].beforeBackup = true
	}
	return nil
}

// fill restores an organisation's data outside the SQL state.
func (src *Source) fill(ctx context.Context, org auth.OrgID, dir string, into Stores) error {
	sealer, err := into.Ring.Sealer(ctx, org)
	if err != nil {
		return err
	}
	err = src.readMessages(ctx, org, dir, func(records archive.Records) error {
		return into.Engine.Import(ctx, org, records, func() error { return nil })
	})
	if err != nil {
		return err
	}
	err = src.readHistory(ctx, org, sealer, func(records archive.Records) error { return into.Series.Import(ctx, org, records) })
	if err != nil {
		return err
	}
	return src.restoreArtifacts(ctx, org, into.DB, sealer, into.Blobs)
}

// CopyState copies restored state into an empty database of any kind, all or nothing.
func (src *Source) CopyState(ctx context.Context, from *sqlite.DB, to store.DB) error {
	schema, err := dump.ReadSchema(ctx, from)
	if err != nil {
		return err
	}
	return to.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return decision.Unrecorded(ctx, tx, func() error { return copyRows(ctx, schema, from, tx, slices.Insert(src.Orgs(), 0, "")...) })
	})
}

func copyRows(ctx context.Context, schema dump.Schema, from *sqlite.DB, to *store.Tx, orgs ...auth.OrgID) error {
	return from.View(ctx, func(tx *store.Tx) error {
		for _, org := range orgs {
			if err := schema.Rows(ctx, tx, string(org))(schema.Inserter(ctx, to)); err != nil {
				return err
			}
		}
		return nil
	})
}
