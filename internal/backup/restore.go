package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/backup/archive"
	"github.com/keepmq/keepmq/internal/store"
	"github.com/keepmq/keepmq/internal/store/dump"
	"github.com/keepmq/keepmq/internal/store/sqlite"
)

// WriteFiles restores the plain files, among them the master key, into an empty data folder.
func (src *Source) WriteFiles(ctx context.Context, dir string) error {
	return writeFiles(dir, src.parts[archive.Installation].Stream(ctx, streamFiles))
}

// LoadState restores the SQL state into a new SQLite file. It loads the rows into
// the schema of their time, checks their counts, and then runs the later migrations.
func (src *Source) LoadState(ctx context.Context, file string) (*sqlite.DB, error) {
	db, err := sqlite.OpenAt(ctx, file, src.parts[archive.Installation].about.Schema)
	if err != nil {
		return nil, err
	}
	schema, err := dump.ReadSchema(ctx, db)
	if err == nil {
		err = db.Update(store.ForAll(ctx), func(tx *store.Tx) error { return src.insert(ctx, tx, schema) })
	}
	if err = errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	return sqlite.Open(ctx, file)
}

func (src *Source) insert(ctx context.Context, tx *store.Tx, schema dump.Schema) error {
	for _, name := range slices.Insert(src.Orgs(), 0, archive.Installation) {
		if err := src.parts[string(name)].Stream(ctx, streamState)(schema.Inserter(ctx, tx)); err != nil {
			return err
		}
	}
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
// LoadState, and records the restore there.
func (src *Source) Finish(ctx context.Context, into Stores) error {
	for _, org := range src.Orgs() {
		p := src.parts[string(org)]
		err := into.Engine.Import(ctx, org, p.Stream(ctx, streamMessages), func() error { return into.Series.Import(ctx, org, p.Stream(ctx, streamHistory)) })
		if err == nil {
			err = into.Blobs.Import(ctx, org, p.Stream(ctx, streamArtifacts))
		}
		if err != nil {
			return err
		}
	}
	gap := newGap(src.Time)
	return into.change(ctx, func(tx *store.Tx, set *settings) (err error) {
		for _, t := range set.Targets {
			t.Tokens = []string{"restored"} // the original may still run
		}
		if src.partial { // its backups must not push out the complete ones
			set.Targets = nil
		}
		for _, org := range src.Deleted {
			_, failed := tx.ExecContext(ctx, `INSERT INTO retired_org (id, deleted_at) VALUES ($1, $2)`, org, time.Now().UnixMicro())
			err = errors.Join(err, failed)
		}
		for _, org := range src.Orgs() {
			err = errors.Join(err, gap.record(ctx, tx, system(), org))
		}
		return err
	})
}

// CopyState copies restored state into an empty database of any kind, all or nothing.
func (src *Source) CopyState(ctx context.Context, from *sqlite.DB, to store.DB) error {
	schema, err := dump.ReadSchema(ctx, from)
	if err != nil {
		return err
	}
	return to.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return copyRows(ctx, schema, from, tx, slices.Insert(src.Orgs(), 0, "")...)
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
