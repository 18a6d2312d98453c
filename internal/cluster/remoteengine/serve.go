package remoteengine

import (
	"context"
	"iter"
	"net"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A server is the engine's end of one connection.
type server struct {
	engine engine.Store
	links  *Links
	ctx    context.Context // ends with the connection
	mux    rpc.Mux
	conn   *rpc.Conn

	tenants   table[auth.OrgID, tenant]
	sessions  table[uint64, held]
	snapshots table[uint64, taken]

	mu sync.Mutex // ensures that spawn runs only after the connection is opened and before the final wait
	wg sync.WaitGroup
}

// A tenant is one organisation's share of a connection.
type tenant struct {
	in, out     lane
	undelivered atomic.Int64 // bytes of messages in out
}

// tenantOf returns the lanes that the partitions of an organisation share.
func (s *server) tenantOf(id engine.PartitionID) *tenant {
	org, _ := id.Split()
	return s.tenants.ensure(org)
}

// Serve offers e on nc until ctx or the connection ends. It returns nil if ctx ended. It
// closes nc, and releases the client's sessions and snapshots before it returns.
func Serve(ctx context.Context, nc net.Conn, e engine.Store) error {
	return new(Links).Serve(ctx, nc, e)
}

// Serve is like the function Serve, and adds the link to l so that Retire covers it.
func (l *Links) Serve(ctx context.Context, nc net.Conn, e engine.Store) error {
	return l.serve(ctx, nc, e, (*server).handleAll)
}

// ServeRetained is Serve for a client that may only read retained messages, and join the parts of its clients' sessions.
func ServeRetained(ctx context.Context, nc net.Conn, e engine.Store) error {
	return new(Links).serve(ctx, nc, e, func(s *server) {
		s.handleRetained()
		s.handleParts(true)
	})
}

func (s *server) handleAll() {
	s.handleSessions()
	s.handleNotices()
	s.handleRetained()
	s.handleEngine()
	s.handleQueues()
	s.handleBackups()
	s.handleParts(false)
	s.handleLayoutChanges()
}

// serve answers the calls that handle registers.
func (l *Links) serve(ctx context.Context, nc net.Conn, e engine.Store, handle func(*server)) error {
	life, cancel := context.WithCancel(ctx)
	s := &server{engine: e, links: l, ctx: life}
	handle(s)
	s.mu.Lock()
	s.conn = rpc.Open(nc, &s.mux)
	s.mu.Unlock()
	l.servers.Store(s, nil)
	defer l.servers.Delete(s)
	select {
	case <-ctx.Done():
	case <-s.conn.Done():
	}
	err := s.conn.Err()
	_ = s.conn.Close()
	s.mu.Lock()
	cancel()
	s.mu.Unlock()
	s.conn.Wait()
	s.wg.Wait()
	return err
}

// spawn runs fn unless the connection has ended: the engine may call back after that.
func (s *server) spawn(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() == nil {
		s.wg.Go(fn)
	}
}

// A lane runs jobs in order. It has a goroutine only while there are any.
type lane struct {
	mu      sync.Mutex // guards the fields below
	jobs    []func()
	running bool
}

// queue adds a job without blocking. Jobs are discarded once the connection has ended.
func (s *server) queue(l *lane, job func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = append(l.jobs, job)
	if !l.running {
		l.running = true
		s.spawn(func() { s.work(l) })
	}
}

func (s *server) work(l *lane) {
	for {
		l.mu.Lock()
		jobs := l.jobs
		l.jobs, l.running = nil, len(jobs) > 0
		l.mu.Unlock()
		if len(jobs) == 0 {
			return
		}
		for i, job := range jobs {
			if s.ctx.Err() != nil {
				return
			}
			job()
			jobs[i] = nil
		}
	}
}

// flush waits for the jobs that are in l now.
func (s *server) flush(ctx context.Context, l *lane) error {
	done := make(chan struct{})
	s.queue(l, func() { close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// method serves m after the organisation's earlier notices, and answers after the events it caused.
func method[In, Out any](s *server, m rpc.Method[request[In], Out], fn func(context.Context, request[In]) (Out, error)) {
	m.Handle(&s.mux, func(ctx context.Context, r request[In]) (out Out, err error) {
		t := s.tenantOf(r.Partition)
		if err = s.flush(ctx, &t.in); err == nil {
			out, err = fn(ctx, r)
		}
		flushErr := s.flush(ctx, &t.out) // a call that failed may have caused events too
		if err != nil {
			return out, err
		}
		return out, flushErr
	})
}

// items serves m after the organisation's earlier notices.
func items[In, Item any](s *server, m rpc.Stream[request[In], Item], fn func(context.Context, request[In], func(Item) error) error) {
	m.Handle(&s.mux, func(ctx context.Context, r request[In], send func(Item) error) error {
		if err := s.flush(ctx, &s.tenantOf(r.Partition).in); err != nil {
			return err
		}
		return fn(ctx, r, send)
	})
}

// notice serves n in its organisation's lane. done answers the client's callback.
func notice[T any](s *server, n rpc.Notice[request[T]], fn func(r request[T], done func(error))) {
	n.Handle(&s.mux, func(r request[T]) {
		t, number := s.tenantOf(r.Partition), r.Done
		s.queue(&t.in, func() {
			fn(r, func(err error) { s.queue(&t.out, func() { emit(s, noteDone, number, rpc.ErrorOf(err)) }) })
		})
	})
}

// emit sends an event from an out lane. It closes the connection rather than skip one.
func emit[T any](s *server, n rpc.Notice[event[T]], to uint64, arg T) {
	if n.SendWait(s.ctx, s.conn, event[T]{to, arg}) != nil {
		_ = s.conn.Close()
	}
}

func sendAll[T any](all []T, send func(T) error) error {
	for _, item := range all {
		if err := send(item); err != nil {
			return err
		}
	}
	return nil
}

// sendEach sends the items of a sequence, up to its first error.
func sendEach[T any](all iter.Seq2[*T, error], send func(T) error) error {
	for item, err := range all {
		if err != nil {
			return err
		}
		if err := send(*item); err != nil {
			return err
		}
	}
	return nil
}
