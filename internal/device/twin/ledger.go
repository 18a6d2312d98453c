package twin

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A ledger reads and writes the rows of one feed, in control's database.
type ledger struct {
	s         *Service
	cursor    atomic.Pointer[cursor]
	exclusive bool // the feed has its organisation's turn from a read to the commit
}

// handle serves the feed that starts at a cursor.
func (l *ledger) handle(mux *worklink.Mux, at cursor) {
	l.cursor.Store(&at)
	getCursor.Handle(mux, func(ctx context.Context, restart bool) (cursor, error) {
		opened, err := l.s.openCursor(ctx, at, restart)
		l.cursor.Store(&opened)
		return opened, err
	})
	loadLot.Handle(mux, l.load)
	commitLot.Handle(mux, l.commit)
}

func (l *ledger) load(ctx context.Context, q lotQuery) (lotRows, error) {
	at := l.cursor.Load()
	sealer, err := l.s.Ring.Sealer(ctx, at.Org)
	if err != nil {
		return lotRows{}, fmt.Errorf("open states: %w", err)
	}
	return store.Read(store.ForOrg(ctx, string(at.Org)), l.s.DB, func(tx *store.Tx) (rows lotRows, err error) {
		rows.Position, err = at.read(ctx, tx)
		if err != nil {
			return rows, err
		}
		for _, name := range q.Devices {
			d, err := readDevice(ctx, tx, sealer, at.Org, name)
			if errors.Is(err, errNone) {
				continue
			}
			if err != nil {
				return rows, err
			}
			rows.Devices = append(rows.Devices, d)
		}
		rows.Reused, err = records.ReusedOrHandedOverAfter(ctx, tx, at.Org, q.Since)
		return rows, err
	})
}

// commit writes nothing, and returns false, if a state was reset or written since it was read (optimistic locking).
func (l *ledger) commit(ctx context.Context, c lotChange) (committed bool, err error) {
	at := l.cursor.Load()
	sealer, err := l.s.Ring.Sealer(ctx, at.Org)
	if err != nil {
		return false, fmt.Errorf("seal states: %w", err)
	}
	ctx = store.ForOrg(ctx, string(at.Org))
	mayConflict := c.States
	if l.exclusive {
		mayConflict = nil
	}
	err = l.s.DB.Update(ctx, func(tx *store.Tx) error {
		committed = false
		const q = `SELECT COALESCE(MAX(event_at), 0) FROM twin_state WHERE org = $1 AND type = $2 AND device = $3 AND interface = $4`
		for _, s := range mayConflict {
			stored, err := store.Value[int64](ctx, tx, q, at.Org, s.Row.Type, s.Row.ID, s.Row.View)
			if err != nil || stored != s.Before {
				return err
			}
		}
		committed = true
		return l.s.writeLot(ctx, tx, sealer, *at, c)
	})
	return committed, err
}
