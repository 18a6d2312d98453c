package twin

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A proxy is control's end of a feed on the leader of a partition. It reads and writes the rows for that.
type proxy struct {
	s      *Service
	link   *worklink.Link
	cursor atomic.Pointer[cursor]
}

func (s *Service) startProxy(ctx context.Context, at cursor) (*proxy, error) {
	p := &proxy{s: s}
	p.cursor.Store(&at)
	mux := new(rpc.Mux)
	getCursor.Handle(mux, func(ctx context.Context, restart bool) (cursor, error) {
		opened, err := s.openCursor(ctx, at, restart)
		p.cursor.Store(&opened)
		return opened, err
	})
	loadLot.Handle(mux, p.load)
	commitLot.Handle(mux, p.commit)
	nc, err := s.Dial(ctx, at.Org, at.Partition)
	if err != nil {
		return nil, err
	}
	p.link, err = worklink.Start(ctx, nc, mux, s.supervisor.Wake)
	return p, err
}

func (p *proxy) use(ctx context.Context, c *configuration) error {
	_, err := useSources.Call(ctx, p.link.Conn, c.sources)
	return err
}

func (p *proxy) lost() bool { return p.link.Err() != nil }

func (p *proxy) stop() { p.link.Stop(false) }

func (p *proxy) load(ctx context.Context, q lotQuery) (lotRows, error) {
	at := p.cursor.Load()
	sealer, err := p.s.Ring.Sealer(ctx, at.Org)
	if err != nil {
		return lotRows{}, fmt.Errorf("open states: %w", err)
	}
	return store.Read(store.ForOrg(ctx, string(at.Org)), p.s.DB, func(tx *store.Tx) (rows lotRows, err error) {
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
		rows.Reused, err = records.ReusedAfter(ctx, tx, at.Org, q.Since)
		return rows, err
	})
}

// commit writes nothing, and returns false, if a state was reset or written since it was read (optimistic locking).
func (p *proxy) commit(ctx context.Context, c lotChange) (committed bool, err error) {
	at := p.cursor.Load()
	sealer, err := p.s.Ring.Sealer(ctx, at.Org)
	if err != nil {
		return false, fmt.Errorf("seal states: %w", err)
	}
	ctx = store.ForOrg(ctx, string(at.Org))
	err = p.s.DB.Update(ctx, func(tx *store.Tx) error {
		committed = false
		const q = `SELECT COALESCE(MAX(event_at), 0) FROM twin_state WHERE org = $1 AND type = $2 AND device = $3 AND interface = $4`
		for _, s := range c.States {
			stored, err := store.Value[int64](ctx, tx, q, at.Org, s.Row.Type, s.Row.ID, s.Row.View)
			if err != nil || stored != s.Before {
				return err
			}
		}
		committed = true
		return p.s.writeLot(ctx, tx, sealer, *at, c)
	})
	return committed, err
}
