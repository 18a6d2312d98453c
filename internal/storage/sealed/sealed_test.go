package sealed_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// oldLog returns a database with n audit records as an earlier release stored them.
func oldLog(t testing.TB, dir string, n int) store.DB {
	ctx, db := store.ForAll(t.Context()), dbtest.Open(t, dir)
	ring, err := keyring.Open(ctx, dir, db)
	require.OK(t, err)
	sealed.Use(db, ring)
	require.OK(t, db.Update(ctx, func(tx *store.Tx) error {
		const q = `WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < $1)
			INSERT INTO audit_event (seq, org, number, record) SELECT i, '', i, CAST($2 AS TEXT) FROM n`
		_, err := tx.ExecContext(ctx, q, n, string(bytes.Repeat([]byte("planted "), 40)))
		return err
	}))
	return db
}

func nothingMore(context.Context) error { return nil }

type scrubber interface{ Scrub(context.Context) error }

func TestUpgradeResumesAndLeavesNoClearText(t *testing.T) {
	const rows = 2500
	ctx, dir := t.Context(), t.TempDir()
	db := oldLog(t, dir, rows)
	dbtest.Break(t, db, "AFTER UPDATE ON audit_event WHEN NEW.seq = 1500")
	if err := sealed.Upgrade(ctx, db, nothingMore); err == nil {
		t.Fatal("the upgrade did not fail")
	}
	dbtest.Mend(t, db)
	require.OK(t, sealed.Upgrade(ctx, db, nothingMore))
	read := 0
	require.OK(t, sealed.AuditRecord.Visit(ctx, db.View, func(_ *store.Tx, x sealed.Cell) error {
		if len(x.Value) == 320 {
			read++
		}
		return nil
	}))
	if read != rows {
		t.Errorf("%d of %d rows can be read", read, rows)
	}
	if file, ok := db.(scrubber); ok {
		require.OK(t, file.Scrub(ctx))
	}
	stored := dbtest.Dump(t, db)
	for _, name := range []string{"keepmq.db", "keepmq.db-wal"} {
		content, _ := os.ReadFile(filepath.Join(dir, name)) // PostgreSQL has neither
		stored = append(stored, content...)
	}
	if len(stored) == 0 || bytes.Contains(stored, []byte("planted")) {
		t.Error("clear text is left")
	}
}

func TestValueOpensOnlyInItsPlace(t *testing.T) {
	ctx := store.ForAll(t.Context())
	require.OK(t, oldLog(t, t.TempDir(), 1).View(ctx, func(tx *store.Tx) error {
		stored, err := sealed.PersonName.Seal(ctx, tx, "Ann", "1")
		_, otherRow := sealed.PersonName.Open(ctx, tx, stored, "2")
		_, otherColumn := sealed.PersonEmail.Open(ctx, tx, stored, "1")
		if !errors.Is(otherRow, sealed.ErrUnreadable) || !errors.Is(otherColumn, sealed.ErrUnreadable) {
			t.Errorf("in another row: %v; in another column: %v", otherRow, otherColumn)
		}
		return err
	}))
}

func BenchmarkUpgradeMillion(b *testing.B) {
	for b.Loop() {
		db := oldLog(b, b.TempDir(), 1_000_000)
		began := time.Now()
		require.OK(b, sealed.Upgrade(b.Context(), db, nothingMore))
		b.ReportMetric(time.Since(began).Seconds(), "s/seal")
		began = time.Now()
		require.OK(b, db.(scrubber).Scrub(b.Context()))
		b.ReportMetric(time.Since(began).Seconds(), "s/rebuild")
	}
}
