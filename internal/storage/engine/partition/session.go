package partition

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// closeTime bounds the wait for the parts of a session that was lost.
const closeTime = 10 * time.Second

// A session combines the parts of one session into one.
type session struct {
	below      engine.Store
	claim      engine.Claim // with the Part that the home has given it
	home       int
	persistent bool
	gate       *subscribeGate // of its organisation
	watcher    *watcher       // likewise
	counter    *part          // see claimCounter; nil: there is none

	// turn is a lock for the calls that depend on the layout. Besides the holder, the watcher and republish make such calls.
	// It guards the five fields below, and is taken before joining.
	turn       chan struct{}
	layout     engine.Layout  // written with mu held too
	subs       []subscription // sorted by name
	staleMarks bool           // the cursors have the marks of an earlier layout
	published  uint64         // numbers the publications
	inPublish  bool           // the holder has the turn, in Publish

	unanswered sync.WaitGroup // publications that a part has

	joining sync.Mutex  // held while parts are added or closed
	over    atomic.Bool // it is lost or closed
	closing sync.Once
	queue   mergedQueue

	recipient *engine.Recipient // for new parts; nil: there is none. Guarded by joining

	mu          sync.Mutex       // guards the fields below
	parts       []*part          // only appended to
	leftGroup   bool             // as in engine.Claimed, of any part
	received    map[uint16]*part // where the identifiers of QoS 2 messages are recorded
	established bool             // Claim has succeeded
	lost        error
	postponed   []*publication // until the layout has changed
}

var _ engine.Session = (*session)(nil)

// lock waits for the turn.
func (s *session) lock(ctx context.Context) error {
	if s.tryLock() {
		return nil
	}
	select {
	case s.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *session) tryLock() bool {
	select {
	case s.turn <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s *session) unlock() { <-s.turn }

// A part is the session in one partition, and its engine.Sink.
type part struct {
	engine.Session
	of        *session
	partition int
	woken     atomic.Bool
	cursor
}

// Deliver implements engine.Sink.
func (p *part) Deliver(m *engine.Message, how engine.Delivery) { p.of.claim.Sink.Deliver(m, how) }

// Wake implements engine.Sink.
func (p *part) Wake() {
	p.woken.Store(true)
	p.of.claim.Sink.Wake()
}

// Skipped implements engine.Skipper.
func (p *part) Skipped(n int) {
	if sink, ok := p.of.claim.Sink.(engine.Skipper); ok {
		sink.Skipped(n)
	}
}

// Lost implements engine.Sink. The session is lost with any of its parts.
func (p *part) Lost(why error) {
	s := p.of
	s.mu.Lock()
	first := s.lost == nil
	if first {
		s.lost = why
	}
	established := s.established
	s.mu.Unlock()
	if first && established {
		s.claim.Sink.Lost(why)
		s.over.Store(true)
		go s.abandon(context.Background()) // a sink must not wait; it ends within closeTime
	}
}

// establish completes a claim, unless a part was lost meanwhile.
func (s *session) establish() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.established = s.lost == nil
	return s.lost
}

func (s *session) add(p *part, found engine.Claimed) {
	s.mu.Lock()
	s.parts = append(s.parts, p)
	s.leftGroup = s.leftGroup || found.LeftGroup
	s.mu.Unlock()
	for _, id := range found.Received {
		s.noteReceived(id, p)
	}
}

func (s *session) allParts() []*part {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parts
}

func (s *session) partitions() (set engine.PartitionSet) {
	for _, p := range s.allParts() {
		set |= engine.Only(p.partition)
	}
	return set
}

// partIn returns nil if the session has no part in that partition.
func (s *session) partIn(partition int) *part {
	for _, p := range s.allParts() {
		if p.partition == partition {
			return p
		}
	}
	return nil
}

// SetRecipient implements engine.Session.
func (s *session) SetRecipient(ctx context.Context, r engine.Recipient) error {
	s.joining.Lock()
	defer s.joining.Unlock()
	if s.over.Load() {
		return engine.ErrLost
	}
	s.recipient = &r
	return each(s.partitions(), func(partition int) error { return s.partIn(partition).SetRecipient(ctx, r) })
}

// noteReceived notes that p records an identifier, unless some part already does. It returns that earlier part, or nil.
func (s *session) noteReceived(packetID uint16, p *part) *part {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before := s.received[packetID]; before != nil {
		return before
	}
	if s.received == nil {
		s.received = map[uint16]*part{}
	}
	s.received[packetID] = p
	return nil
}

func (s *session) takeReceived(packetID uint16) *part {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.received[packetID]
	delete(s.received, packetID)
	return p
}

// Forget implements engine.Session.
func (s *session) Forget(packetID uint16, done func(error)) {
	if s.tryLock() {
		defer s.unlock()
		s.forgetReceived(packetID, done)
		return
	}
	go func() { // the caller must not block; it waits for done
		s.turn <- struct{}{}
		defer s.unlock()
		s.forgetReceived(packetID, done)
	}()
}

func (s *session) forgetReceived(packetID uint16, done func(error)) {
	if s.over.Load() {
		tell(done, engine.ErrLost)
		return
	}
	if p := s.takeReceived(packetID); p != nil {
		p.Forget(packetID, done)
		return
	}
	parts := s.allParts()
	var answers atomic.Int32
	var failure atomic.Pointer[error]
	failure.Store(new(error))
	for _, p := range parts {
		p.Forget(packetID, func(err error) {
			p.woken.Store(true)
			if err != nil {
				failure.Store(&err)
			}
			if int(answers.Add(1)) == len(parts) {
				tell(done, *failure.Load())
			}
		})
	}
}

// Close implements engine.Session.
func (s *session) Close(ctx context.Context, c engine.Close) error {
	s.flush(ctx)
	s.mu.Lock()
	lost := s.lost != nil
	s.mu.Unlock()
	if lost {
		s.abandon(ctx)
		return engine.ErrLost
	}
	return s.closeParts(ctx, c)
}

// abandon closes what is left of a session that was lost, or whose claim has failed.
func (s *session) abandon(ctx context.Context) {
	s.mu.Lock()
	why := s.lost
	c := engine.Close{Expiry: s.claim.Expiry, KeepWill: s.established, Refused: !s.established}
	s.mu.Unlock()
	switch {
	case errors.Is(why, engine.ErrEnded):
		c.Expiry = 0
	case errors.Is(why, engine.ErrDropped):
		c.KeepWill, c.Refused = false, false
	case !errors.Is(why, engine.ErrTakenOver):
		c.Cut = true
	}
	ctx, cancel := context.WithTimeout(ctx, closeTime)
	defer cancel()
	_ = s.closeParts(ctx, c) // it is lost either way
}

// closeParts closes the home last, so that the will follows the session's messages. Only the first call counts, and later ones wait for it.
func (s *session) closeParts(ctx context.Context, c engine.Close) error {
	err := engine.ErrLost
	s.closing.Do(func() {
		s.over.Store(true)
		s.watcher.remove(s)
		s.joining.Lock()
		defer s.joining.Unlock()
		if s.counter != nil {
			// The home does not wait for the counter, because a takeover would publish the will until the home is closed.
			var counting sync.WaitGroup
			defer counting.Wait()
			counting.Go(func() { _ = s.counter.Close(ctx, engine.Close{}) }) // it fails only if it is lost
		}
		// A member that cannot be closed is let go by its engine, and follows its home.
		_ = each(s.partitions()&^engine.Only(s.home), func(partition int) error {
			return s.partIn(partition).Close(ctx, engine.Close{Expiry: c.Expiry, ListsSent: c.ListsSent, Sent: c.Sent})
		})
		if home := s.partIn(s.home); home != nil {
			err = home.Close(ctx, c)
		}
	})
	return err
}
