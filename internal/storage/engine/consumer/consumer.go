// Package consumer reads the message store in the background, for a part of the server.
//
// A Consumer holds one session. It hands the session's messages to a Handler in batches, and
// acknowledges them once the Handler has returned. So a queued message is handled at least once.
// A Handler that commits the last offset together with its results, and skips what is not beyond
// that offset, handles it exactly once. Messages with QoS 0 are not queued: they wait in a bounded
// buffer in memory, and those that find no room are counted. With Config.Missed they outlast an
// orderly stop, and a crash is reported: see Release and Gap.
//
// A Supervisor keeps the Consumers of a service in line with its stored configuration.
package consumer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Config says how a Consumer works. Only Engine is required for one that is never started.
type Config struct {
	Engine engine.Engine

	// ReadSize is how many messages are read from the queue at a time.
	ReadSize int
	// AtMostOnce subscribes with QoS 0, so that no publisher waits for the session's queue.
	AtMostOnce bool
	// BufferBytes bounds the messages with QoS 0 that wait to be handled.
	BufferBytes int
	// Deliver, if set, takes the messages that are not queued, in place of the buffer. The rules of
	// engine.Sink apply to it.
	Deliver func(*engine.Message)
	// Ordered merges queued and buffered messages in the order in which they were published. That
	// costs a wait for the engine's commit. Otherwise each kind has batches of its own.
	Ordered bool
	// Missed, if set, causes messages with QoS 0 to be queued while nobody holds the session. It is called when some
	// may have been lost anyway. It runs in its own goroutine, and is called again after an error.
	// It needs an Engine that is an engine.Keeper, and the Consumer must be ended with Release or Abandon.
	Missed func(context.Context, Gap) error

	// Linger is how long an idle Consumer waits after a message has arrived, so that a batch can fill.
	Linger time.Duration
	// RetryAfter is the pause after an error. After a failover it is engine.RetryAfter instead.
	RetryAfter time.Duration
	// Report logs an error of the loop. A short failover is not reported.
	Report func(error)

	// Reclaim, if set, is called after the session is lost, until it has called Open successfully.
	// It must first check that the session is still wanted: a deleted organisation loses its sessions too.
	// Without Reclaim, a loss ends the loop.
	Reclaim func(context.Context) error
}

// A Consumer holds one session at a time, and outlives it. Wake, Lost, Lag and TakeSkipped may be
// called from any goroutine. The other methods belong to the loop while it runs.
type Consumer struct {
	cfg    Config
	wake   chan struct{}
	buffer buffer
	keeper engine.Keeper // nil: messages with QoS 0 are not kept
	guard  guard
	held   atomic.Pointer[session] // nil: there is none
	loop   sync.WaitGroup
	cancel context.CancelFunc // ends the loop
}

// New returns a Consumer without a session.
func New(cfg Config) *Consumer {
	c := &Consumer{cfg: cfg, wake: make(chan struct{}, 1), buffer: buffer{limit: cfg.BufferBytes}, cancel: func() {}}
	c.guard.wake = background.NewSignal()
	if cfg.Missed != nil {
		c.keeper, _ = cfg.Engine.(engine.Keeper)
	}
	return c
}

// A session is the result of one claim, and its engine.Sink.
type session struct {
	engine.Claimed
	consumer *Consumer
	claim    engine.Claim
	granted  atomic.Bool     // the claim has succeeded
	acked    engine.Offset   // the last entry that was acknowledged
	life     context.Context // ends when the session is lost, with the reason as its cause
	end      context.CancelCauseFunc

	postponed      []engine.Offset // handled, and not acknowledged yet
	postponedCount atomic.Int64    // their number, for Lag
}

// Deliver implements engine.Sink.
func (s *session) Deliver(m *engine.Message, _ engine.Delivery) {
	if deliver := s.consumer.cfg.Deliver; deliver != nil {
		deliver(m)
		return
	}
	if s.consumer.buffer.add(m) {
		s.consumer.guard.wake.Notify()
	}
	s.Wake()
}

// Skipped implements engine.Skipper.
func (s *session) Skipped(n int) { s.consumer.buffer.skip(n) }

// Wake implements engine.Sink.
func (s *session) Wake() { s.consumer.Wake() }

// Lost implements engine.Sink.
func (s *session) Lost(why error) {
	if engine.Interrupted(why) && s.granted.Load() {
		s.consumer.noteInterruption()
	}
	s.end(why)
	s.Wake()
}

func (s *session) setFilters(ctx context.Context, filters []string) error {
	var qos byte
	if s.claim.Expiry > 0 && !s.consumer.cfg.AtMostOnce {
		qos = 1 // only a persistent session has a queue
	}
	return s.SetFilters(ctx, filters, qos)
}

func (c *Consumer) claim(ctx context.Context, claim engine.Claim) (*session, error) {
	s := &session{consumer: c, claim: claim}
	s.life, s.end = context.WithCancelCause(context.Background())
	claim.Sink = s
	claim.KeepQoS0 = c.keeper != nil
	claimed, err := c.cfg.Engine.Claim(ctx, claim)
	if err != nil {
		return nil, fmt.Errorf("claim session: %w", err)
	}
	s.Claimed = claimed
	s.granted.Store(true)
	return s, nil
}

// Open claims a session and subscribes it to filters, and to no others. The claim needs no Sink.
// After an error the Consumer is as it was.
func (c *Consumer) Open(ctx context.Context, claim engine.Claim, filters []string) error {
	return c.OpenWith(ctx, claim, func([]string) ([]string, error) { return filters, nil })
}

// OpenWith is Open with filters that depend on those that the session has.
func (c *Consumer) OpenWith(ctx context.Context, claim engine.Claim, choose func(present []string) ([]string, error)) error {
	s, err := c.claim(ctx, claim)
	if err != nil {
		return err
	}
	filters, err := choose(s.filters())
	if err == nil {
		err = s.setFilters(ctx, filters)
	}
	if err != nil {
		return errors.Join(err, s.Session.Close(ctx, engine.Close{Expiry: claim.Expiry}))
	}
	c.hold(s)
	return nil
}

// Claim is Open without a change of filters. It reports whether the session has any.
func (c *Consumer) Claim(ctx context.Context, claim engine.Claim) (subscribed bool, err error) {
	s, err := c.claim(ctx, claim)
	if err != nil {
		return false, err
	}
	c.hold(s)
	return len(s.Subscriptions) > 0, nil
}

// Filters returns what the session is subscribed to.
func (c *Consumer) Filters() []string {
	s := c.held.Load()
	if s == nil {
		return nil
	}
	return s.filters()
}

func (s *session) filters() []string {
	filters := make([]string, len(s.Subscriptions))
	for i, sub := range s.Subscriptions {
		filters[i] = sub.Filter.String()
	}
	return filters
}

// Buffered returns how many messages with QoS 0 wait, and their size. Any goroutine may call it.
func (c *Consumer) Buffered() (messages, bytes int) {
	c.buffer.mu.Lock()
	defer c.buffer.mu.Unlock()
	return len(c.buffer.messages), c.buffer.bytes
}

// SetFilters subscribes the session to filters, and to no others.
func (c *Consumer) SetFilters(ctx context.Context, filters []string) error {
	s := c.held.Load()
	if s == nil {
		return engine.ErrLost
	}
	return s.setFilters(ctx, filters)
}

// Close releases the session, which continues to exist as its claim specified.
func (c *Consumer) Close(ctx context.Context) error {
	s := c.held.Swap(nil)
	if s == nil {
		return engine.ErrLost
	}
	return s.Session.Close(ctx, engine.Close{Expiry: s.claim.Expiry})
}

// Discard ends the session, with all that is queued.
func (c *Consumer) Discard(ctx context.Context) error {
	s := c.held.Swap(nil)
	if s == nil {
		return engine.ErrLost
	}
	if err := s.Session.Close(ctx, engine.Close{}); err != nil {
		return fmt.Errorf("close session: %w", err)
	}
	return nil
}

// Lost returns nil while a session is held, and otherwise the reason.
func (c *Consumer) Lost() error {
	s := c.held.Load()
	if s == nil {
		return engine.ErrLost
	}
	return context.Cause(s.life)
}

// Done returns a channel that is closed when the present session is lost, or nil if there is none.
func (c *Consumer) Done() <-chan struct{} {
	s := c.held.Load()
	if s == nil {
		return nil
	}
	return s.life.Done()
}

// TakeSkipped returns how many messages with QoS 0 were dropped for lack of room since the last call.
func (c *Consumer) TakeSkipped() int { return c.buffer.takeSkipped() }

// Lag describes the messages that a Consumer has yet to handle.
type Lag struct {
	Queued   int64 // messages in the queues of all sessions of the session's owner, except postponed ones
	Buffered int   // messages with QoS 0
	Refusing error // why the engine queues no messages now; nil if it does
}

// Lag returns how far the Consumer is behind.
func (c *Consumer) Lag(ctx context.Context) (Lag, error) {
	s := c.held.Load()
	if s == nil {
		return Lag{}, engine.ErrLost
	}
	stats, err := c.cfg.Engine.Stats(ctx, s.claim.ID.Owner)
	if err != nil {
		return Lag{}, err
	}
	queued := max(stats.Queued-s.postponedCount.Load(), 0)
	return Lag{Queued: queued, Buffered: len(c.buffer.waiting()), Refusing: stats.Err}, nil
}
