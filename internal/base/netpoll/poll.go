// Package netpoll serves many connections with a few goroutines.
//
// A connection that waits for its peer needs a goroutine, with a stack, and when
// something arrives the scheduler wakes it, and after it whoever writes what
// follows from that. Here the system tells which connections can be read (epoll),
// and the goroutine that hears of it reads them one after the other, writes what
// came of it, and waits again. Of these workers one waits and the others rest. When
// it has hardly time to wait any more it hands that on, and they take turns.
//
// A connection stays one of the net package, with its deadlines and its Close. What
// has to wait is done as elsewhere: by a goroutine that waits. A worker that is
// about to wait says so, and another takes its place.
//
// Where the system has no epoll, or the connection is of another kind, there is no
// Poller and every connection has its goroutine.
package netpoll

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// ErrAgain is what Read returns when nothing is there now: Ready will be called
// when there is. It is a net.Error, and temporary, so that TLS goes on after it.
var ErrAgain net.Error = notYet{}

type notYet struct{}

func (notYet) Error() string   { return "nothing to read now" }
func (notYet) Timeout() bool   { return true }
func (notYet) Temporary() bool { return true }

// A Handler serves a connection that is polled.
type Handler interface {
	// Ready is called when there may be something to read, by one worker at a time.
	// It reads until it gets ErrAgain, and reports whether to go on. It must not
	// wait for anything unless it has called w.Block.
	Ready(w *Worker) bool
}

// A Task is something to do when the workers have read what is there.
type Task interface {
	// Flush must not wait.
	Flush()
}

// share is from how many connections, or tasks, on a worker lets another wait for
// what comes meanwhile, if one is needed; spread is from how many tasks on others
// help with them.
const (
	share  = 4
	spread = 128
)

// batch is how many connections, or tasks, are taken at a time.
const batch = 64

// patience is how long a worker goes on with what comes before it writes what came of
// it, and before another waits in its place.
const patience = 200 * time.Microsecond

// A Poller has the workers and knows the connections.
type Poller struct {
	epoll  epoll
	conns  table
	load   load
	lead   chan struct{} // the right to wait
	wg     sync.WaitGroup
	closed chan struct{}
	once   sync.Once // closes
	free   sync.Once

	waits   atomic.Uint64 // how often somebody began to wait
	waiting atomic.Int32  // who does now
	active  atomic.Int32  // workers and helpers that will look at tasks before they rest
	helpers atomic.Int32

	watchTimer *time.Timer
	watching   atomic.Bool // watchTimer runs

	mu    sync.Mutex // guards tasks
	tasks []Task
	spare []Task

	leaving departures
	apart   Worker // stands for every goroutine that serves one connection and may wait; constant
}

// Open starts as many workers as Go's scheduler has processors, and has it have two
// at least. Where there is no epoll it fails with errors.ErrUnsupported.
func Open() (*Poller, error) {
	p := &Poller{lead: make(chan struct{}, 1), closed: make(chan struct{}), watchTimer: time.NewTimer(watchEvery)}
	p.apart = Worker{p: p, blocked: true}
	if err := p.epoll.open(); err != nil {
		return nil, err
	}
	if runtime.GOMAXPROCS(0) < 2 { // who waits holds one, and the others need one too
		runtime.GOMAXPROCS(2)
	}
	p.lead <- struct{}{}
	p.load.start(runtime.GOMAXPROCS(0), time.Now())
	for range p.load.most {
		p.start(&Worker{p: p})
	}
	p.wg.Go(p.watch)
	return p, nil
}

// Close ends the workers, when no connection is polled any more, and waits for
// them. A nil Poller has none.
func (p *Poller) Close() {
	if p == nil {
		return
	}
	p.once.Do(func() {
		close(p.closed)
		p.epoll.close()
	})
	p.wg.Wait()
	p.free.Do(p.epoll.free)
}

func (p *Poller) start(w *Worker) { p.wg.Go(w.work) }

// Later has t done soon: by a worker, when it has read what is there. It may be
// called by anybody.
func (p *Poller) Later(t Task) {
	p.mu.Lock()
	p.tasks = append(p.tasks, t)
	p.mu.Unlock()
	if p.active.Load() == 0 {
		p.help()
	}
}

// help has somebody look at the tasks who is no worker.
func (p *Poller) help() {
	p.active.Add(1)
	p.helpers.Add(1)
	go func() { // ends when there is nothing to do
		p.flush(nil)
		p.helpers.Add(-1)
		p.rest()
	}()
}

// rest says that the caller looks at tasks no more. What came in between is seen
// to: whoever added it may have relied on the caller.
func (p *Poller) rest() {
	if p.active.Add(-1) > 0 {
		return
	}
	p.mu.Lock()
	left := len(p.tasks) > 0
	p.mu.Unlock()
	if left {
		p.help()
	}
}

// flush does the tasks. w is nil if the caller is no worker.
func (p *Poller) flush(w *Worker) {
	var some [batch]Task
	for first := true; ; first = false {
		n, left := p.take(some[:])
		switch {
		case n == 0:
			return
		case w == nil:
		case !first && time.Since(w.begun) > patience: // others go on to make more of them
			w.handOn()
		default:
			w.share(n + left)
		}
		if left > spread && int(p.helpers.Load()) < runtime.GOMAXPROCS(0)-1 {
			p.help()
		}
		for i := range some[:n] {
			some[i].Flush()
			some[i] = nil
		}
	}
}

// take takes tasks off the list, the oldest first.
func (p *Poller) take(some []Task) (n, left int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n = copy(some, p.tasks)
	left = len(p.tasks) - n
	switch {
	case n == 0:
	case left == 0:
		clear(p.tasks)
		p.tasks = p.tasks[:0]
		if p.spare != nil {
			p.tasks, p.spare = p.spare, nil
		}
	default:
		clear(p.tasks[:n])
		if p.spare == nil { // its beginning would be lost
			p.spare = p.tasks[:0]
		}
		p.tasks = p.tasks[n:]
	}
	return n, left
}

// watch lets another wait when nobody has for a while, and another see to those
// who depart: whoever did must have been held up by something that nobody expected.
// It sleeps while a worker waits and nobody departs.
func (p *Poller) watch() {
	var last, begun uint64
	for {
		select {
		case <-p.closed:
			return
		case <-p.watchTimer.C:
		}
		now := p.waits.Load()
		if now == last && p.waiting.Load() == 0 {
			p.start(&Worker{p: p, leading: true, extra: true})
		}
		last = now
		var stuck bool
		if stuck, begun = p.leaving.stuck(begun); stuck {
			p.wg.Go(p.seeOff)
		}
		p.watching.Store(false) // first, so that whoever changes the condition below sees it
		if p.waiting.Load() == 0 || !p.leaving.empty() {
			p.resumeWatch()
		}
	}
}

const watchEvery = 20 * time.Millisecond

// resumeWatch has watch look once more.
func (p *Poller) resumeWatch() {
	if !p.watching.Load() && !p.watching.Swap(true) {
		p.watchTimer.Reset(watchEvery)
	}
}
