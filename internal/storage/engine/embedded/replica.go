package embedded

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Replica is a store that a cluster replicates and this node leads.
type Replica interface {
	DB() *pebble.DB
	// Commit writes a batch once a majority of nodes has it on disk.
	Commit(*pebble.Batch) error
}

// openReplica starts on a store that another node may have led before.
func (e *Engine) openReplica(ctx context.Context, o Options) error {
	e.db = e.replica.DB()
	e.checkSpace()
	if err := e.beginEpoch(); err != nil {
		return err
	}
	return e.undoImports(ctx, o.Damaged)
}

// commit is the only way into the store.
func (e *Engine) commit(b *pebble.Batch, o *pebble.WriteOptions) error {
	if e.replica == nil {
		return e.witness.Commit(e.db, b, o)
	}
	err := e.replica.Commit(b)
	if err != nil {
		e.health.depose(err)
	}
	return err
}

// stuck is closed when calls into the store may never return. That cannot happen
// with a replica, which also outlives the engine.
func (e *Engine) stuck() <-chan struct{} {
	if e.replica != nil {
		return nil
	}
	return e.health.failing()
}

// Failed is closed when the engine can no longer keep anything.
func (e *Engine) Failed() <-chan struct{} { return e.health.failing() }

// CopyTo writes the organisations that pick chooses to a new store in dir.
func (e *Engine) CopyTo(dir string, pick func(engine.PartitionID) bool) (err error) {
	o := StoreOptions(1 << 20)
	o.DisableWAL, o.Logger = true, pebbleLogger{e.health}
	to, err := pebble.Open(dir, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.Close(), e.health.failure()) }()
	it, err := e.db.NewIter(nil)
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; {
		key := it.Key()
		if key[1] == keyExpiry {
			_, key, _ = parseExpiryKey(key)
		}
		switch org := engine.PartitionID(orgOfKey(key)); {
		case org == "" || pick(org):
			err = to.Set(it.Key(), it.Value(), pebble.NoSync)
			ok = it.Next()
		case it.Key()[1] == keyExpiry:
			ok = it.Next()
		default:
			ok = it.SeekGE(prefixEnd(orgKey(nil, key[1], org)))
		}
	}
	return errors.Join(err, it.Close(), to.Flush())
}

// awaitReplicated waits until a majority has every change accepted so far. Without this, a
// leader that is cut off would show retained messages that its successor never had.
func (e *Engine) awaitReplicated(ctx context.Context) error {
	if e.replica == nil {
		return nil
	}
	done := make(chan error, 1)
	e.loop.barrier(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
