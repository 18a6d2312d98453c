package embedded

import (
	"context"
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// ReconcileExport repairs an Export that has lost some records, as a start after damage
// does. It passes the consistent result to use, and describes what is missing. It works
// in a temporary folder below dir.
func ReconcileExport(ctx context.Context, dir string, id auth.OrgID, records engine.Records, use func(engine.Records) error) (lost string, err error) {
	dir, err = os.MkdirTemp(dir, "messages.*.new")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := needScratchRoom(dir); err != nil {
		return "", err
	}
	db, err := pebble.Open(dir, &pebble.Options{Logger: quietLogger{pebble.DefaultLogger}, DisableWAL: true})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	unchecked := 0
	err = records(func(key, value []byte) error {
		unchecked += len(key) + len(value)
		if unchecked > importBatch {
			unchecked = 0
			if err := needScratchRoom(dir); err != nil {
				return err
			}
		}
		return db.Set(key, value, pebble.NoSync)
	})
	if err != nil {
		return "", err
	}
	r := newReconciler(&Engine{db: db, replica: scratchStore{db}})
	r.affected[anyOrg] = true
	if err := r.run(ctx); err != nil {
		return "", err
	}
	view := &Snapshot{data: db.NewSnapshot()}
	defer view.data.Close()
	first := engine.PartitionOf(id, 0)
	for partition := 1; partition < engine.MaxPartitions; partition++ {
		r.lose(first, r.missing[engine.PartitionOf(id, partition)])
	}
	return r.missing[first].describe(false), use(func(add func(key, value []byte) error) error {
		for partition := range engine.MaxPartitions {
			if err := view.Export(ctx, engine.PartitionOf(id, partition))(add); err != nil {
				return err
			}
		}
		return nil
	})
}

// needScratchRoom fails well before the disk is full, because Pebble treats a full disk as fatal.
func needScratchRoom(dir string) error {
	const headroom = 128 << 20
	usage, err := vfs.Default.GetDiskUsage(dir)
	if err == nil && usage.AvailBytes < headroom {
		return errors.New("the disk has no room to repair the damaged messages; free some space")
	}
	return err
}

// A scratchStore is a store that need not survive a crash.
type scratchStore struct{ db *pebble.DB }

func (s scratchStore) DB() *pebble.DB { return s.db }

func (s scratchStore) Commit(b *pebble.Batch) error { return s.db.Apply(b, pebble.NoSync) }

// A quietLogger logs only errors.
type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}
