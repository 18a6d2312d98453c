package route

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func (f *fixture) transact(fn func(context.Context, *store.Tx) error) {
	f.t.Helper()
	ctx := store.ForAll(f.t.Context())
	require.OK(f.t, f.cfg.DB.Update(ctx, func(tx *store.Tx) error { return fn(ctx, tx) }))
}

// restore replaces the messages in the steps of a large organisation's restore, whose time is set last.
func (f *fixture) restore(backup engine.Snapshot) {
	ctx := f.t.Context()
	f.transact(func(ctx context.Context, tx *store.Tx) error { return records.BeginRestore(ctx, tx, ours) })
	f.restores.Add(1)
	require.OK(f.t, f.engine.Import(ctx, ours, backup.Export(ctx, ours), func() error { return nil }))
	f.cfg.Runner.Await(ctx)
	f.restores.Add(1)
	f.transact(func(ctx context.Context, tx *store.Tx) error { return records.EndRestore(ctx, tx, ours) })
}

// Offsets go back, and start over in a partition that goes and comes again. No message may be skipped for that (nats-io/nats-server#6206).
func restoredPartitions(db table) {
	db.inCluster()
	two := db.divide(2)
	db.setPaused(true)
	for _, name := range two {
		db.publish(name, "1")
	}
	backup, resume, err := db.engine.Snapshot()
	require.OK(db.t, err)
	defer func() { require.OK(db.t, backup.Close()) }()
	resume()
	db.setPaused(false)
	three := db.divide(3)
	db.publish(three[2], "\xff")
	db.inEach(three, "2")

	db.restore(backup)
	db.await("out", idle)
	epochs := db.epochs(2)
	db.leaders.Cut()
	db.inEach(two, "3")
	if now := db.epochs(2); !slices.Equal(now, epochs) {
		db.t.Errorf("the epochs %v have become %v", epochs, now)
	}

	// The failed message has lost its partition.
	db.exec(`ALTER TABLE messages ADD payload_bytes bytea`)
	db.retry("out")
	db.await("out", func(s delivery.Status) bool { return s.Failed == 0 })
	db.exec(`DELETE FROM messages WHERE payload IS NULL`)

	if s := db.inEach(db.divide(3), "4"); s.Dropped()+s.Resent > 0 {
		db.t.Errorf("status %+v", s)
	}
	db.holds(strings.Fields("1 1 2 2 2 1 1 3 3 4 4 4")...)
}
