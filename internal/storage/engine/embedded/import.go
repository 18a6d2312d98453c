package embedded

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const importBatch = 4 << 20

func errImporting() error {
	return errs.E(errs.Unavailable, "the organisation is being restored from a backup; try again")
}

// Import replaces all data of an organisation by the records of an Export. It disconnects
// the organisation's clients, and refuses them until it returns. Once they are disconnected,
// it calls the function before; if that fails, nothing is replaced.
func (e *Engine) Import(ctx context.Context, id engine.PartitionID, records func(func(key, value []byte) error) error, before func() error) error {
	o, err := e.org(id)
	if err = errors.Join(err, e.Health()); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // records ends with the original ctx; the steps in the loop must not
	o.importing.Store(true)
	defer o.importing.Store(false)
	err = e.inOrg(ctx, id, func(l *loop, o *org) error {
		for _, s := range o.sessions {
			if h := s.holder.Load(); h != nil {
				l.let(h, engine.Close{Expiry: s.expiry})
				h.sink.Lost(engine.ErrDropped)
			}
		}
		return nil
	})
	if err == nil {
		err = before()
	}
	if err != nil {
		return err
	}
	if err = e.empty(ctx, id); err == nil {
		err = e.importRecords(ctx, id, records)
	}
	if err != nil {
		return errors.Join(err, e.empty(ctx, id))
	}
	e.sweeper.collect()
	return nil
}

// empty removes all that an organisation or partition has, including its layout.
func (e *Engine) empty(ctx context.Context, id engine.PartitionID) error {
	name, partition := id.Split()
	if err := e.DropIn(ctx, partition, auth.Principal{Org: name}); err != nil {
		return err
	}
	return e.inOrg(ctx, id, func(l *loop, o *org) error {
		l.storeLayout(o, engine.Layout{})
		return nil
	})
}

// skipNumbers keeps the engine from giving out a number that comes from another store.
func (l *loop) skipNumbers(highest uint64) {
	if highest >= l.e.numbers.Load() {
		epoch := highest>>epochBits + 1
		l.building.set(metaKey("epoch"), binary.BigEndian.AppendUint64(nil, epoch))
		l.e.numbers.Store(epoch << epochBits)
	}
}

func (e *Engine) importRecords(ctx context.Context, id engine.PartitionID, records func(func(key, value []byte) error) error) error {
	b, mark := batch{writes: e.db.NewBatch()}, numberKey(nil, keyImport, id, 0)
	defer b.writes.Close()
	write := func(l *loop, _ *org) error {
		if err := e.Health(); err != nil {
			return err
		}
		defer b.writes.Reset()
		return l.building.writes.Apply(b.writes, nil)
	}
	b.set(mark, nil)
	var highest uint64
	err := records(func(key, value []byte) error {
		k, err := parseKey(key)
		if err != nil || k.org != id {
			return fmt.Errorf("%w: it is not of this organisation", errRecord)
		}
		highest = max(highest, k.number)
		b.set(key, value)
		if expires := expiryOf(k.kind, value); expires != 0 {
			b.set(expiryKey(nil, expires, key), nil)
		}
		if b.writes.Len() < importBatch {
			return nil
		}
		return e.inOrg(ctx, id, write)
	})
	if err == nil {
		err = e.inOrg(ctx, id, write)
	}
	if err != nil {
		return err
	}
	return e.inOrg(ctx, id, func(l *loop, o *org) error {
		l.skipNumbers(highest)
		l.building.delete(mark)
		if err := e.load(ctx, o); err != nil {
			return err
		}
		l.noteRollback(o)
		return nil
	})
}

func expiryOf(kind byte, value []byte) int64 {
	switch {
	case kind == keyRetained:
		r, _ := parseSealed(value)
		return r.expires
	case kind == keyQueue && !isPack(value):
		r, _ := parseEntry(value)
		return r.expires
	}
	return 0
}

// undoImports empties the organisations whose Import a crash interrupted, and reports them.
func (e *Engine) undoImports(ctx context.Context, report func(corruption.Report) error) error {
	return e.each(ctx, keyImport, func(k parsedKey, _ []byte) error {
		org, _ := k.org.Split()
		err := report(corruption.Report{File: e.fs.PathBase(e.dir), Problem: "the restore of an organisation was interrupted; run it again", To: e.now(),
			Losses: []corruption.Loss{{Org: string(org), What: "all sessions and messages, until the restore is repeated"}}})
		if err != nil {
			return err
		}
		b := batch{writes: e.db.NewBatch()}
		for _, kind := range orgKinds {
			b.deletePrefix(orgKey(nil, kind, k.org))
		}
		return errors.Join(e.commit(b.writes, pebble.Sync), b.writes.Close())
	})
}
