package remoteengine

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// errRetired is not ErrLost, unlike the error of a broken link: see engine.Interrupted.
var errRetired = errs.Wrap(errs.Unavailable, engine.ErrClosed, "the message store is stopping or moving; try again")

// Links are the links to one engine. The zero value has none.
type Links struct {
	servers sync.Map // its keys are *server
	retired atomic.Bool
}

// Retire takes the sessions from their holders, and waits until the holders have received all deliveries,
// or ctx ends. Call it once nothing is published any more, and before the links are closed.
func (l *Links) Retire(ctx context.Context) {
	l.retired.Store(true)
	var all sync.WaitGroup
	for s := range l.servers.Range {
		all.Go(func() { s.(*server).retire(ctx) })
	}
	all.Wait()
}

func (s *server) retire(ctx context.Context) {
	tenants := map[*tenant]bool{}
	for h := range s.sessions.drain {
		h.Lost(errRetired)
		tenants[h.t] = true
	}
	if len(tenants) == 0 {
		return
	}
	for t := range tenants {
		if s.flush(ctx, &t.out) != nil {
			return
		}
	}
	_, _ = callConfirm.Call(ctx, s.conn, none{}) // otherwise the holders see a broken link, and report a gap
}
