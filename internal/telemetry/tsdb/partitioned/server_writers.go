package partitioned

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// An admission is one connection of control to a Server, and the grants that were checked over it.
type admission struct {
	conn      *rpc.Conn
	snapshots exports
	inUse     sync.RWMutex                  // held for reading during each call of a Writer
	grants    sync.Map                      // Grant to *grantState
	paused    atomic.Pointer[chan struct{}] // set while the parts of a snapshot are taken, and closed afterwards
}

type grantState struct {
	mu       sync.Mutex // guards the fields below; held during each call
	checked  bool
	sequence uint64 // of the latest call
}

func (a *admission) handle(m *rpc.Mux) {
	callRevoke.Handle(m, func(_ context.Context, g Grant) (none, error) {
		if found, ok := a.grants.LoadAndDelete(g); ok {
			state := found.(*grantState)
			state.mu.Lock()
			defer state.mu.Unlock()
			state.checked = false
		}
		return none{}, nil
	})
	callResume.Handle(m, func(context.Context, request) (none, error) {
		if paused := a.paused.Swap(nil); paused != nil {
			close(*paused)
		}
		return none{}, nil
	})
}

// end returns when no call of control or of its Writers runs any more.
func (a *admission) end() {
	_ = a.conn.Close() // never fails
	a.conn.Wait()
	a.inUse.Lock()
	defer a.inUse.Unlock()
}

// pause holds back the answers to Writers. So no Writer begins a new batch after a batch that this part of a snapshot lacks.
func (a *admission) pause() { a.paused.CompareAndSwap(nil, new(make(chan struct{}))) }

func (a *admission) awaitResume() {
	if paused := a.paused.Load(); paused != nil {
		select {
		case <-*paused:
		case <-a.conn.Done():
		}
	}
}

// granted runs the call of a Writer if its Grant is valid, and no later call has overtaken it.
func (s *Server) granted(ctx context.Context, q request, run func() error) error {
	a := s.current()
	if a == nil {
		return errNotLeading
	}
	defer a.awaitResume()
	a.inUse.RLock()
	defer a.inUse.RUnlock()
	if a.conn.Err() != nil {
		return errNotLeading
	}
	found, _ := a.grants.LoadOrStore(q.Grant, &grantState{})
	state := found.(*grantState)
	state.mu.Lock()
	defer state.mu.Unlock()
	if !state.checked {
		if _, err := callCheckGrant.Call(ctx, a.conn, q.Grant); err != nil {
			return err
		}
		state.checked = true
	}
	if q.Org != q.Grant.Org || q.Sequence < state.sequence {
		return errRevoked
	}
	state.sequence = q.Sequence
	return run()
}

// ServeWriters serves Writers until nc closes.
func (s *Server) ServeWriters(_ context.Context, nc net.Conn) {
	if err := challenge(nc); err != nil {
		_ = nc.Close() // a caller who still leads dials again
		return
	}
	var m rpc.Mux
	callAppend.Handle(&m, func(ctx context.Context, q request) (answer appended, err error) {
		err = s.granted(ctx, q, func() error {
			answer, err = s.appendBatch(ctx, q)
			return err
		})
		return appended{answer.Outcomes, onlyQueue(answer.Status, q.Grant.Queue)}, err
	})
	callStatus.Handle(&m, func(ctx context.Context, q request) (status tsdb.Status, err error) {
		err = s.granted(ctx, q, func() error {
			status, err = s.store.Status(ctx, q.Org)
			return err
		})
		return onlyQueue(status, q.Grant.Queue), err
	})
	rpc.Open(nc, &m).Wait()
}

func onlyQueue(s tsdb.Status, queue int) tsdb.Status {
	return tsdb.Status{Usage: s.Usage, Progress: map[int]tsdb.Progress{queue: s.Progress[queue]}}
}
