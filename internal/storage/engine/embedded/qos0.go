package embedded

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// This file keeps messages with QoS 0 for sessions with engine.Claim.KeepQoS0.

const (
	gateTime = time.Second     // see engine.Close.Requeues
	keyTime  = 5 * time.Second // how long a message with QoS 0 waits for its organisation's key
)

// A gate holds new messages back while a session's former holder requeues older ones.
type gate struct {
	opened chan struct{}
	until  time.Time
}

func (s *session) closeGate() {
	s.o.gates.Store(s, &gate{opened: make(chan struct{}), until: time.Now().Add(gateTime)})
}

func (s *session) openGate() {
	if g, closed := s.o.gates.LoadAndDelete(s); closed {
		close(g.(*gate).opened)
	}
}

func (s *session) awaitGate(ctx context.Context) {
	found, closed := s.o.gates.Load(s)
	if !closed {
		return
	}
	g := found.(*gate)
	select {
	case <-g.opened:
	case <-time.After(time.Until(g.until)):
	case <-ctx.Done():
	}
}

// keepMissed queues a message for sessions that nobody holds. Its publisher, which may be nil, does not
// wait for the commit and is not told of a failure. A failure is counted for the session instead.
func keepMissed(ctx context.Context, from *handle, missed []*session, m *engine.Message) {
	for _, s := range missed {
		if from != nil && from.mayWait != nil {
			from.mayWait()
		}
		received := millis(s.o.e.now())
		s.awaitGate(ctx)
		s.queueQoS0(ctx, m, received, true, func(err error) {
			if err != nil {
				s.o.e.loop.enqueue(missedDrop{s: s, published: received})
			}
		})
	}
}

// queueQoS0 appends a message to this queue alone. As in its holder's memory, it does not expire there.
func (s *session) queueQoS0(ctx context.Context, m *engine.Message, received int64, delayed bool, done func(error)) {
	if err := s.o.fetchKey(ctx); err != nil {
		done(err)
		return
	}
	p := publications.Get().(*publication)
	*p = publication{o: s.o, done: done, topic: m.Topic, size: m.QueuedSize(), qos: 1, wait: true, received: received}
	// Room is reserved as for QoS 1. The stored message keeps its own QoS.
	if err := p.address(&match{kept: []target{{s: s, qos: 1}}}, &engine.Message{QoS: 1}); err != nil {
		p.forget()
		done(err)
		return
	}
	p.countMissed()
	if err := p.prepare(ctx, m); err != nil {
		p.unreserve()
		p.forget()
		done(err)
		return
	}
	p.delayed = delayed && len(p.crowded) == 0
	p.send()
}

// fetchKey gets the organisation's key, which may come from another process, unless it is already loaded.
func (o *org) fetchKey(ctx context.Context) error {
	if o.sealer.Load() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, keyTime)
	defer cancel()
	_, err := o.seal(ctx)
	return err
}

// keeping finds a session that keeps QoS 0, and runs change on it in the loop.
func (e *Engine) keeping(ctx context.Context, id engine.SessionID, change func(*loop, *session)) (*session, error) {
	o, err := e.org(id.PartitionID())
	if err != nil {
		return nil, err
	}
	var s *session
	op := &task{newWaiter(), func(l *loop) error {
		s = o.sessions[id]
		if s == nil || !s.keepQoS0.Load() {
			return errs.E(errs.NotFound, "there is no such session that keeps messages with QoS 0")
		}
		change(l, s)
		return nil
	}}
	if err := e.loop.do(ctx, op, op.waiter); err != nil {
		return nil, err
	}
	return s, nil
}

// Requeue implements engine.Keeper.
func (e *Engine) Requeue(ctx context.Context, id engine.SessionID, messages []engine.Message) error {
	s, err := e.keeping(ctx, id, func(*loop, *session) {})
	if err != nil {
		return err
	}
	results := make(chan error, len(messages))
	for _, m := range messages {
		m.Org = s.o.name
		s.queueQoS0(ctx, &m, m.Received, false, func(err error) { results <- err })
	}
	for range messages {
		select {
		case err := <-results:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// MarkUnsaved implements engine.Keeper.
func (e *Engine) MarkUnsaved(ctx context.Context, id engine.SessionID, since time.Time) error {
	s, err := e.keeping(ctx, id, func(l *loop, s *session) {
		s.openGate()
		l.setUnsaved(s, millis(since))
	})
	if err != nil || since.IsZero() {
		return err
	}
	// Requeue will need the key when the process that lends it is stopping.
	return s.o.fetchKey(ctx)
}

// unsavedKey is where MarkUnsaved keeps its time. It is in no backup, and earlier releases ignore it.
func unsavedKey(s *session) []byte {
	return binary.BigEndian.AppendUint64(appendText(metaKey("unsaved/"), string(s.o.id)), s.number)
}

func (l *loop) setUnsaved(s *session, since int64) {
	switch since {
	case s.o.unsaved[s.number]:
	case 0:
		delete(s.o.unsaved, s.number)
		l.building.delete(unsavedKey(s))
	default:
		s.o.unsaved[s.number] = since
		l.building.set(unsavedKey(s), appendNumber(nil, uint64(since)))
	}
}

func (l *loop) loadUnsaved(s *session) error {
	value, closer, err := l.e.db.Get(unsavedKey(s))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	since, err := parseNumber(value)
	s.o.unsaved[s.number] = int64(since)
	return errors.Join(err, closer.Close())
}
