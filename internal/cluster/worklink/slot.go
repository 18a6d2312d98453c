package worklink

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Dial connects to the Host of a service, on the node that leads a partition.
type Dial func(ctx context.Context, org auth.OrgID, partition int) (net.Conn, error)

// A Config says where the workers of a Slot run, and how control serves them.
type Config struct {
	Org       auth.OrgID
	Partition int
	// Dial reaches the partition's leader. If it is nil, Local runs in this process.
	Dial  Dial
	Local Worker
	// Bind, if set, adds control's handlers before each start. It may return a fence. The fence is called when none
	// of the handlers runs any more, and returns when that worker can no longer store anything.
	Bind func(*Mux) (fence func())
	// Lost, if set, is called when a worker has lost its session or its link, and Start is due. It must not block.
	Lost func()
}

// A Slot has at most one worker at a time. Only one goroutine at a time may start or stop the worker, but any may call it.
type Slot struct {
	Config // must not be changed

	local  Mux                 // the handlers of Local
	latest atomic.Pointer[run] // nil before the first start
}

// A run is the life of one worker, from its start until it is fenced.
type run struct {
	nc      net.Conn      // nil within a process
	started chan struct{} // closed when the start has succeeded or failed
	fenced  chan struct{} // closed at the end
	running atomic.Bool   // from a successful start until the worker has finished

	// Set before started is closed.
	link     *rpc.Conn
	lost     <-chan struct{}
	fence    func()
	watching sync.WaitGroup
}

// NewSlot returns a Slot whose worker has not started.
func NewSlot(c Config) *Slot {
	s := &Slot{Config: c}
	if c.Dial == nil {
		c.Local.Handle(&s.local)
	}
	return s
}

// Worker returns the Peer through which control calls the worker. A worker in this process also answers while it is stopped.
func (s *Slot) Worker() Peer {
	if s.Dial == nil {
		return s.local.Peer()
	}
	r := s.latest.Load()
	if r == nil || !r.running.Load() {
		return Peer{}
	}
	return Peer{Conn: r.link}
}

// Running reports whether the Slot has a worker that need not be replaced.
func (s *Slot) Running() bool {
	r := s.latest.Load()
	return r != nil && r.running.Load() && !closed(r.lost)
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Start returns once a worker runs. It keeps one that is running, and replaces one that is lost.
// A worker in this process may work with ctx until it is stopped.
func (s *Slot) Start(ctx context.Context) (err error) {
	if s.Running() {
		return nil
	}
	s.Stop(ctx, false)
	r := &run{started: make(chan struct{}), fenced: make(chan struct{})}
	defer close(r.started)
	if s.Dial != nil {
		r.nc, err = s.Dial(ctx, s.Org, s.Partition)
		if err != nil {
			return err
		}
	}
	control := new(Mux)
	if s.Bind != nil {
		r.fence = s.Bind(control)
	}
	previous := s.latest.Swap(r) // before the worker gets its settings: see Configure
	invariant.Check(previous == nil || closed(previous.fenced), "a worker starts before its predecessor is fenced")
	if r.nc != nil {
		err = r.openLink(ctx, control)
	} else {
		r.lost, err = s.Local.Start(ctx, control.Peer())
	}
	if err != nil {
		s.finish(ctx, r, false)
		return err
	}
	r.running.Store(true)
	if s.Lost != nil {
		r.watching.Go(func() {
			select {
			case <-r.lost:
				s.Lost()
			case <-r.fenced:
			}
		})
	}
	return nil
}

// openLink serves control's handlers on the link, and returns the result of Worker.Start at its other end.
func (r *run) openLink(ctx context.Context, control *Mux) error {
	result := make(chan error, 1)
	var once sync.Once
	callStarted.Handle(&control.RPC, func(_ context.Context, e rpc.Error) (struct{}, error) {
		once.Do(func() { result <- e.Err() })
		return struct{}{}, nil
	})
	r.link = rpc.Open(r.nc, &control.RPC)
	r.lost = r.link.Done()
	select {
	case err := <-result:
		return err
	case <-r.lost:
		return r.link.Err()
	case <-time.After(timeout):
		return errs.E(errs.Unavailable, "the leader of a partition does not answer")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Stop lets the worker finish, if there is one, and returns when it is fenced, even if ctx has ended.
func (s *Slot) Stop(ctx context.Context, abort bool) {
	if r := s.latest.Load(); r != nil && r.running.Load() {
		s.finish(ctx, r, abort)
	}
}

func (s *Slot) finish(ctx context.Context, r *run, abort bool) {
	if r.link == nil {
		s.Local.Finish(ctx, abort)
	} else {
		_ = noticeStop.Send(r.link, abort) // a broken link stops it too
		select {
		case <-r.link.Done():
		case <-time.After(timeout):
		}
		_ = r.link.Close() // it never fails
		r.link.Wait()
	}
	r.running.Store(false)
	if r.fence != nil {
		r.fence()
	}
	close(r.fenced)
	r.watching.Wait()
}

// Keep starts a worker, and another after each loss, until ctx ends. It passes the result of each start to report.
// It is for a service that has no loop of its own from which to call Start.
func (s *Slot) Keep(ctx context.Context, report func(error)) {
	for again := true; again; again = sleep.For(ctx, engine.RetryAfter) {
		err := s.Start(ctx)
		report(err)
		if err != nil {
			continue
		}
		select {
		case <-s.latest.Load().lost:
		case <-ctx.Done():
		}
		s.Stop(ctx, false)
	}
}

// Configure gives new settings to the worker on a leader, while Keep runs. It returns when no worker can use the old ones.
//
// The handlers from Config.Bind must already answer with the new settings. A worker that starts later gets them there.
// A worker that started earlier accepts them through m before ctx ends, or else it is fenced.
func Configure[Settings, Out any](ctx context.Context, s *Slot, m Method[Settings, Out], settings Settings) {
	r := s.latest.Load()
	if r == nil {
		return
	}
	select {
	case <-r.started:
	case <-ctx.Done():
	}
	if r.running.Load() {
		if _, err := m.Call(ctx, Peer{Conn: r.link}, settings); err == nil {
			return
		}
	}
	_ = r.nc.Close() // it may be closed already
	<-r.fenced
}

// Slots are the Slots of one job, by partition.
type Slots []*Slot

// Each calls fn for all partitions in parallel, so that one without a leader holds up no other. It joins the errors.
func (all Slots) Each(fn func(partition int, s *Slot) error) error {
	failed := make([]error, len(all))
	var calls sync.WaitGroup
	for p, s := range all {
		calls.Go(func() { failed[p] = fn(p, s) })
	}
	calls.Wait()
	return errors.Join(failed...)
}

// Stop stops all workers in parallel.
func (all Slots) Stop(ctx context.Context, abort bool) {
	var stopping sync.WaitGroup
	for _, s := range all {
		stopping.Go(func() { s.Stop(ctx, abort) })
	}
	stopping.Wait()
}

// StopLost stops the workers that are lost, which Start would otherwise do.
func (all Slots) StopLost(ctx context.Context) {
	lost := slices.DeleteFunc(slices.Clone(all), (*Slot).Running)
	lost.Stop(ctx, false)
}
