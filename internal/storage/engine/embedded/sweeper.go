package embedded

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The sweeper is the goroutine that removes what has expired, and the queues of
// sessions that have ended, and that hands their shared messages over. It reads; what it finds the loop removes.
type sweeper struct {
	e      *Engine
	kick   chan struct{}
	next   atomic.Int64 // when it wakes, in milliseconds; 0: when it is kicked
	cancel context.CancelFunc
	ctx    context.Context
	done   chan struct{}
	pause  time.Duration // the last before tasks went on

	mu    sync.Mutex // guards tasks
	tasks []sweeperTask
}

const (
	sweepChunk = 512             // entries removed at a time
	sweepRetry = 5 * time.Second // after an error
	spaceCheck = time.Second     // between looks at a full disk

	sweepChunkBytes = 4 << 20     // of the messages that are handed over at a time
	longestPause    = time.Second // between looks at tasks that wait
)

func newSweeper(e *Engine) *sweeper {
	s := &sweeper{e: e, kick: make(chan struct{}, 1), done: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

func (s *sweeper) start() { go s.main() }

// stop waits for the sweeper, unless the store has failed and may hold it for ever.
func (s *sweeper) stop() {
	s.cancel()
	select {
	case <-s.done:
	case <-s.e.stuck():
	}
}

// due says that something expires at that time.
func (s *sweeper) due(at int64) {
	if next := s.next.Load(); next == 0 || at < next {
		s.collect()
	}
}

// collect says that there is something to do.
func (s *sweeper) collect() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

func (s *sweeper) main() {
	defer close(s.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-s.ctx.Done():
			s.finishHandovers()
			return
		case <-s.e.health.failing():
			return
		case <-s.kick:
		case <-timer.C:
		}
		wait, err := s.sweep()
		if err != nil {
			if s.ctx.Err() != nil || s.e.health.failure() != nil {
				// What was sent to the loop may still be done: looking again
				// would find it once more.
				s.finishHandovers()
				return
			}
			s.e.log.Warn("sweep expired messages", "err", err)
			wait = sweepRetry
		}
		if s.e.health.full.Load() {
			s.e.checkSpace()
			if wait == 0 || wait > spaceCheck {
				wait = spaceCheck
			}
		}
		timer.Stop()
		if wait > 0 {
			timer.Reset(wait)
		}
	}
}

// sweep removes what is to be removed now, and returns how long to wait for the
// next time, or 0: until it is kicked.
func (s *sweeper) sweep() (time.Duration, error) {
	s.next.Store(0)
	tasks := s.stepTasks()
	queues, err := s.garbage()
	if err != nil {
		return 0, err
	}
	pause := s.pauseAfter(max(tasks, queues))
	wait, err := s.sweepExpired()
	if wait == 0 || pause > 0 && pause < wait {
		wait = pause
	}
	return wait, err
}

// sweepExpired removes what has expired, and returns the time until more will, or 0.
func (s *sweeper) sweepExpired() (time.Duration, error) {
	for {
		mark := s.e.wipes.mark()
		now := millis(s.e.now())
		found, next, err := s.expired(now)
		if err != nil {
			return 0, err
		}
		if len(found) > 0 {
			op := &sweep{waiter: newWaiter(), mark: mark, found: found}
			if err := s.e.loop.do(s.ctx, op, op.waiter); err != nil {
				return 0, err
			}
			continue
		}
		if next == 0 {
			return 0, nil
		}
		s.next.Store(next)
		return max(time.Duration(next-now)*time.Millisecond, time.Millisecond), nil
	}
}

// A candidate is something that an expiry key is about.
type candidate struct {
	expiry []byte // the key in the index
	about  []byte // the key it is about
	key    parsedKey
	offset engine.Offset
	meta   meta
	there  bool
}

// expired returns a chunk of what has expired, or when the next will.
func (s *sweeper) expired(now int64) (found []candidate, next int64, err error) {
	prefix := kindKey(nil, keyExpiry)
	it, err := s.e.db.NewIterWithContext(s.ctx, &pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
	if err != nil {
		return nil, 0, fmt.Errorf("read expiry index: %w", err)
	}
	defer func() {
		if cerr := it.Close(); err == nil && cerr != nil {
			err = fmt.Errorf("read expiry index: %w", cerr)
		}
	}()
	for it.First(); it.Valid() && len(found) < sweepChunk; it.Next() {
		at, about, err := parseExpiryKey(it.Key())
		if err != nil {
			return nil, 0, err
		}
		if at > now {
			return found, at, nil
		}
		c := candidate{expiry: append([]byte(nil), it.Key()...), about: about}
		if err := c.look(s.e, now); err != nil {
			return nil, 0, err
		}
		found = append(found, c)
	}
	return found, 0, nil
}

// look finds what the candidate is about, if that has expired.
func (c *candidate) look(e *Engine, now int64) error {
	var err error
	if c.key, err = parseKey(c.about); err != nil {
		return err
	}
	if c.key.kind != keyQueue {
		return nil
	}
	o := reader{b: c.key.rest}
	c.offset = engine.Offset(o.uint64())
	v, closer, err := e.db.Get(c.about)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read expired entry: %w", err)
	}
	defer closer.Close()
	r, err := parseEntry(v)
	c.meta = r.meta
	c.there = err == nil && !r.released && r.expires != 0 && r.expires <= now
	return err
}

// sweep removes candidates.
type sweep struct {
	waiter
	mark  int64 // of the engine's wipes, before found was read
	found []candidate
	slots []usedSlot // of the retained messages among them
}

type usedSlot struct {
	o     *org
	topic string
	slot  *slot
}

func (c *sweep) run(l *loop) {
	defer l.after(c)
	if l.e.wipes.since(c.mark) {
		return // the sweeper reads again, once the wipe is committed
	}
	for i := range c.found {
		f := &c.found[i]
		l.building.delete(f.expiry)
		v, ok := l.e.orgs.Load(f.key.org)
		if !ok || v.(*org).importing.Load() { // then readers skip what has expired
			continue
		}
		o := v.(*org)
		if f.key.kind == keyRetained {
			topic := string(f.key.rest)
			if s := l.expireRetained(o, topic, f.about); s != nil {
				c.slots = append(c.slots, usedSlot{o, topic, s})
			}
			continue
		}
		if s := o.numbered[f.key.number]; s != nil && f.there && !s.isSent(f.offset) {
			l.remove(s, f.offset, f.meta)
		}
	}
}

// finish leaves the slots of what was removed: the disk has it no longer.
func (c *sweep) finish(l *loop, err error) {
	for _, s := range c.slots {
		s.o.leave(s.topic, s.slot)
	}
	c.waiter.finish(l, err)
}

// A progress says how far a step has brought a task. The highest decides when the sweeper comes back.
type progress byte

const (
	taskDone   progress = iota
	taskWaits           // for a client, or for a key
	taskGoesOn          // it has done some of its work
)

// A sweeperTask is work on queues that is done in steps, so that it holds up neither the loop nor other tasks.
type sweeperTask interface {
	step(context.Context) (progress, error)
}

// addTask does not wait.
func (s *sweeper) addTask(t sweeperTask) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks = append(s.tasks, t)
	s.collect()
}

// stepTasks gives each task one step.
func (s *sweeper) stepTasks() (outcome progress) {
	s.mu.Lock()
	tasks := s.tasks
	s.tasks = nil
	s.mu.Unlock()
	var left []sweeperTask
	for _, t := range tasks {
		p, err := t.step(s.ctx)
		if err != nil && s.ctx.Err() == nil {
			s.e.log.Debug("cannot move the messages of a session; retrying", "err", err)
		}
		if p != taskDone {
			left = append(left, t)
		}
		outcome = max(outcome, p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks = append(left, s.tasks...)
	return outcome
}

// finishHandovers hands over what exists only in memory, because the engine is being closed.
func (s *sweeper) finishHandovers() {
	ctx, cancel := context.WithTimeout(context.Background(), longestPause)
	defer cancel()
	s.mu.Lock()
	tasks := s.tasks
	s.mu.Unlock()
	for _, t := range tasks {
		handover, more := t.(*memoryHandover)
		for more {
			handover.notBefore = time.Time{}
			p, err := t.step(ctx)
			more = p == taskGoesOn && err == nil
		}
	}
}

// pauseAfter returns when to go on with the tasks, or 0 if there are none. The pause doubles while all of them wait.
func (s *sweeper) pauseAfter(p progress) time.Duration {
	switch p {
	case taskDone:
		s.pause = 0
	case taskGoesOn:
		s.pause = time.Millisecond
	default:
		s.pause = min(max(2*s.pause, time.Millisecond), longestPause)
	}
	return s.pause
}
