package embedded

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// An op is something the loop does. It changes what is in memory at once, adds
// what must be kept to the batch being built, and may ask to be told when that
// batch is durable. After a failure it gets a batch that keeps nothing.
type op interface {
	run(l *loop)
}

// A finisher is told what became of the batch it was added to: nil means that
// all of it is durable.
type finisher interface {
	finish(l *loop, err error)
}

// The loop is the goroutine that owns the state of an Engine. While it sleeps, somebody
// else may do an op in its place.
type loop struct {
	e      *Engine
	writer *writer
	done   chan struct{}
	wake   chan struct{}
	turn   sync.Mutex // held by who does ops; taken before mu

	mu     sync.Mutex // guards what follows
	queue  []op
	enough int  // of the queue, to wake the loop; 0: it is awake
	urgent bool // somebody in the queue waits for the loop, and not for the disk
	pool   pool
	closed bool

	// See delay.go.
	delayed    int         // ops at the start of the queue that may still wait
	delayTimer *time.Timer // ends their wait, and that of the batch being built; nil: it does not run
	overdue    bool        // nothing may wait any longer

	// Of who has the turn.
	spare     []op
	building  *batch
	committed *batch // with the writer; nil: none
	finishing *batch // whose finishers are being told; nil: none
	reuse     *batch
	early     []earlyEntry
	sequence  uint64
	completed uint64 // the sequence of the last batch that was written
	refs      refs
	senders   map[uint64]*receipts // by token; see senders.go
	term      uint64               // the latest; see nextTerm
	deadlines deadlines
	timer     *time.Timer
	stopping  bool
	resuming  bool   // see resume.go
	key, key2 []byte // scratch
	value     []byte // scratch

	warnedOfDrops map[*session]int64 // how many each had, for those that were warned of lately
	lastOpened    struct {           // see publishedAt
		number    uint64
		published int64
	}
}

func newLoop(e *Engine) *loop {
	l := &loop{
		e: e, writer: newWriter(e), done: make(chan struct{}),
		wake: make(chan struct{}, 1), warnedOfDrops: map[*session]int64{},
	}
	l.refs.init(e)
	l.begin()
	return l
}

func (l *loop) start() {
	l.writer.start()
	go l.main()
}

// stop lets the loop finish what is waiting, and waits for it.
func (l *loop) stop() {
	l.enqueue(&stopOp{})
	<-l.done
	l.writer.stop()
}

// enqueue gives the loop an op, which it does at once. It reports false if the
// loop takes no more.
func (l *loop) enqueue(o op) bool { return l.give(o, true) }

// follow gives the loop an op that nobody hears of before the next batch is
// durable. While the last one is being written it waits for others like it: to
// wake the loop costs more than to do it.
func (l *loop) follow(o op) bool { return l.give(o, false) }

func (l *loop) give(o op, now bool) bool {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return false
	}
	l.queue = append(l.queue, o)
	l.urgent = l.urgent || now
	wake := l.enough > 0 && (now || len(l.queue) >= l.enough)
	if wake {
		l.enough = 0
	}
	l.mu.Unlock()
	if wake {
		l.rouse()
	}
	return true
}

func (l *loop) rouse() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// together is how many ops wake the loop while a batch is being written.
const together = 64

// rest says what is to wake the loop, which is about to sleep.
func (l *loop) rest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.enough = 1; l.committed != nil {
		l.enough = together
	}
	if l.urgent || l.hasWork() && len(l.queue) >= l.enough { // they came while the loop was awake
		l.enough = 0
		l.rouse() // and not at once: the writer may have something to tell, too
	}
}

func (l *loop) main() {
	defer close(l.done)
	l.turn.Lock()
	defer l.turn.Unlock()
	l.timer = time.NewTimer(0)
	defer l.timer.Stop()
	failing := l.e.health.failing()
	for !l.stopping || !l.idle() {
		l.rest()
		l.turn.Unlock()
		select {
		case <-l.wake:
			l.turn.Lock()
		case err := <-l.writer.results:
			l.turn.Lock()
			l.gather(l.complete(err))
		case <-failing:
			l.turn.Lock()
			failing = nil
			if l.committed != nil {
				// The writer may be stuck in the store for ever: do not wait for it.
				l.writer.abandon()
				l.complete(l.e.health.refusal())
			}
		case <-l.timer.C:
			l.turn.Lock()
			l.expireSessions()
		}
		l.take()
		l.dispatch()
	}
}

// inPlace does an op in the place of the loop if that sleeps and nothing waits for it: to
// wake it and be woken by it costs more than most of them. What has to be written is the
// loop's again. With overtakes, the op may go before the delayed ones in the queue.
func (l *loop) inPlace(o op, overtakes bool) bool {
	if !l.turn.TryLock() {
		return false
	}
	defer l.turn.Unlock()
	l.mu.Lock()
	first := !l.closed && (len(l.queue) == 0 || overtakes && !l.hasWork())
	l.mu.Unlock()
	if !first {
		return false
	}
	l.run(o)
	if l.isDue() {
		l.rouse()
	}
	return true
}

// gather lets those go first who were just told, if they were many: to sync what
// the first of them sends costs as much as to sync what they all send. There is
// no timer, and it ends when few came: whoever else runs may run for long.
func (l *loop) gather(told int) {
	if told < together {
		return
	}
	for last := -together; ; {
		l.mu.Lock()
		n := len(l.queue)
		l.mu.Unlock()
		if n-last < together/2 || n+len(l.building.finishers) >= told {
			return
		}
		last = n
		runtime.Gosched()
	}
}

// idle reports whether nothing is left to be done.
func (l *loop) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queue) == 0 && l.committed == nil && l.building.empty()
}

// take runs what is waiting, unless all of it may wait longer.
func (l *loop) take() {
	l.mu.Lock()
	if !l.hasWork() {
		l.enough = 0
		l.mu.Unlock()
		return
	}
	ops, overdue := l.queue, l.overdue
	l.queue, l.enough, l.urgent = l.spare[:0], 0, false
	l.delayed, l.overdue = 0, false
	l.mu.Unlock()
	l.runAll(ops)
	if overdue && !l.building.empty() {
		l.building.overdue = true
	}
}

// runAll runs ops that were taken from the queue, and keeps their space.
func (l *loop) runAll(ops []op) {
	for i, o := range ops {
		l.run(o)
		ops[i] = nil
	}
	l.spare = ops
	if cap(ops) > 1<<16 {
		l.spare = nil
	}
}

// dispatch hands the batch being built to the writer, if it is due and that is free.
func (l *loop) dispatch() {
	for l.committed == nil && l.isDue() {
		l.cancelDelay()
		b := l.building
		l.seal(b)
		l.committed = b
		l.begin()
		if b.writes == nil || b.writes.Empty() {
			// Nothing to write: all before it is done, so this is, too. Or it
			// must not be written.
			l.complete(l.e.health.failure())
			continue
		}
		l.writer.batches <- writes{Batch: b.writes, sync: b.sync}
	}
}

// complete tells everyone who is waiting for the batch at the writer, and returns
// how many they were.
// Commit point: with nil, from here on all of it survives a crash.
func (l *loop) complete(err error) (told int) {
	b := l.committed
	if b == nil {
		return 0
	}
	told = len(b.finishers)
	l.committed, l.finishing, l.completed = nil, b, b.sequence
	if err == nil {
		for _, s := range b.ended {
			s.buried(l)
		}
	} else {
		l.refuse(l.building)
	}
	for i, f := range b.finishers {
		f.finish(l, err)
		b.finishers[i] = nil
	}
	for i, s := range b.woken {
		if h := s.holder.Load(); h != nil && err == nil {
			h.sink.Wake()
		}
		s.waking = false
		b.woken[i] = nil
	}
	l.finishing = nil
	l.readmitBatch(b)
	l.refs.committed(b.sequence)
	if b.expiry != 0 && err == nil {
		l.e.sweeper.due(b.expiry)
	}
	b.reset()
	l.reuse = b
	return told
}

// wait adds a finisher to the batch being built, which is to be synced.
func (l *loop) wait(f finisher) {
	l.building.sync = true
	l.building.finishers = append(l.building.finishers, f)
}

// after adds a finisher to the batch being built, which need not be synced for it.
func (l *loop) after(f finisher) {
	l.building.finishers = append(l.building.finishers, f)
}

// stopOp ends the loop.
type stopOp struct{}

func (*stopOp) run(l *loop) {
	l.mu.Lock()
	l.closed = true
	l.delayed = 0
	waiting := l.pool.empty()
	l.mu.Unlock()
	waiting.tell(errClosed())
	l.stopping = true
	l.letGo()
}

// A waiter is an op whose caller waits in its own goroutine.
type waiter struct{ result chan error }

func newWaiter() waiter { return waiter{make(chan error, 1)} }

func (w waiter) finish(_ *loop, err error) { w.result <- err }

// do runs an op and waits for its result.
func (l *loop) do(ctx context.Context, o op, w waiter) error {
	if !l.inPlace(o, false) && !l.enqueue(o) {
		return errClosed()
	}
	select {
	case err := <-w.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// call runs fn in the loop and waits for it, but not for a commit. After an error, fn may still run.
func (l *loop) call(ctx context.Context, fn func(*loop)) error {
	op := &calling{newWaiter(), fn}
	return l.do(ctx, op, op.waiter)
}

type calling struct {
	waiter
	fn func(*loop)
}

func (c *calling) run(l *loop) {
	c.fn(l)
	c.result <- nil
}
