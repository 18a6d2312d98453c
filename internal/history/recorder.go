package history

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/engine"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/series"
	"github.com/keepmq/keepmq/internal/store"
	"github.com/keepmq/keepmq/internal/topic"
)

const (
	queueMessages = 5_000_000
	queueBytes    = 2 << 30
	maxVolatile   = 16 << 20 // bytes of QoS 0 events that may wait in memory
	batchReadings = 20_000   // in one commit, roughly
	gatherFor     = 25 * time.Millisecond
)

// A recorder stores the events of one organisation. It is the engine.Sink of its session.
type recorder struct {
	s        *Service
	org      auth.OrgID
	settings Settings
	wake     chan struct{}
	stop     func()

	// Used by one goroutine at a time.
	session engine.Session // nil: to be claimed
	stored  uint64         // the offset of the last event that is recorded
	located bool           // stored is known
	fresh   bool           // the session is new, and the position not yet reset
	read    engine.Offset
	notices notices

	mu       sync.Mutex // guards the fields below
	volatile []engine.Message
	bytes    int
	skipped  bool
}

func owner(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.System, ID: "history"}
}

// startRecorder returns once the session is subscribed or, with history off, gone.
func (s *Service) startRecorder(ctx context.Context, org auth.OrgID, set Settings) (*recorder, error) {
	r := &recorder{s: s, org: org, settings: set, wake: make(chan struct{}, 1), stop: func() {}}
	if !set.Enabled {
		return r, s.Engine.Drop(ctx, owner(org))
	}
	if err := r.claim(ctx); err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(store.ForOrg(context.Background(), string(org)))
	var running sync.WaitGroup
	running.Go(func() { r.run(life) })
	r.stop = func() { cancel(); running.Wait() }
	return r, nil
}

func (r *recorder) serves(set Settings) bool {
	return slices.Equal(r.settings.filters(), set.filters())
}

// locate reads the stored position, unless it is known.
func (r *recorder) locate(ctx context.Context) (err error) {
	if r.located {
		return nil
	}
	if r.stored, err = r.s.Store.Position(ctx, r.org); err == nil && r.fresh && r.stored > 0 {
		r.stored = 0
		_, err = r.s.Store.Append(ctx, r.org, nil, &r.stored)
	}
	if err == nil {
		r.located, r.fresh = true, false
	}
	return err
}

func (r *recorder) claim(ctx context.Context) error {
	has, err := r.s.Engine.Stats(ctx, owner(r.org))
	if err != nil {
		return err
	}
	// Offsets start over in a new session, so the position is reset before one is made. If
	// the store is away, events must queue all the same, and record resets it before it reads.
	r.located, r.fresh = false, r.fresh || has.Sessions == 0
	if err := r.locate(ctx); err != nil && errs.CodeOf(err) != errs.Unavailable {
		return err
	}
	c, err := r.s.Engine.Claim(ctx, engine.Claim{ID: engine.SessionID{Owner: owner(r.org), Client: "history"}, Expiry: engine.Forever,
		Queue: queueMessages, QueueBytes: queueBytes, DropOldest: true, Sink: r})
	if err != nil {
		return err
	}
	wanted := slices.Clone(r.settings.filters())
	for _, sub := range c.Subscriptions {
		if i := slices.Index(wanted, sub.Filter.String()); i >= 0 {
			wanted = slices.Delete(wanted, i, i+1)
		} else if _, err := c.Session.Unsubscribe(ctx, sub.Filter, ""); err != nil {
			return err
		}
	}
	for _, text := range wanted {
		filter, err := topic.ParseFilter(text)
		if err == nil {
			_, err = c.Session.Subscribe(ctx, []engine.Subscription{{Filter: filter, QoS: 1}})
		}
		if err != nil {
			return err
		}
	}
	r.session, r.read = c.Session, 0
	return nil
}

// Deliver takes an event with QoS 0.
func (r *recorder) Deliver(m *engine.Message, _ engine.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > maxVolatile {
		r.skipped = true
		return
	}
	r.volatile = append(r.volatile, engine.Message{Topic: m.Topic, Payload: bytes.Clone(m.Payload), From: m.From, Received: time.Now().UnixMilli()})
	r.bytes += sizeOf(m)
	r.Wake()
}

// Skipped implements engine.Skipper.
func (r *recorder) Skipped(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped = r.skipped || n > 0
}

func sizeOf(m *engine.Message) int { return len(m.Payload) + len(m.Topic.String()) + 200 }

// Wake implements engine.Sink.
func (r *recorder) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Lost implements engine.Sink. The next read fails, and the session is claimed again.
func (r *recorder) Lost(error) { r.Wake() }

func (r *recorder) run(ctx context.Context) {
	var away engine.Outage
	for reported := false; ; {
		stopping := ctx.Err() != nil // one more round, for what waits in memory
		held := r.session != nil
		more, err := r.record(ctx)
		if away.Note(err) && !reported {
			r.s.try(ctx, "record the events of "+string(r.org), err)
			reported = true
		}
		pause := time.Second
		switch {
		case stopping:
			return
		case err == nil:
			pause, reported = gatherFor, false
		case errors.Is(err, engine.ErrLost):
			r.session, more = nil, held // only the first new claim is immediate
			fallthrough
		case engine.Away(err):
			r.read, pause = 0, engine.RetryAfter
		default:
			r.read = 0
		}
		if more {
			continue
		}
		if err == nil {
			select {
			case <-r.wake:
			case <-ctx.Done():
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// record stores one batch, and reports whether more may be waiting.
func (r *recorder) record(ctx context.Context) (more bool, err error) {
	if r.session == nil {
		if all, err := r.s.readSettings(ctx, r.org); err != nil || !all[r.org].Enabled {
			return false, err // the organisation was deleted
		}
		if err := r.claim(ctx); err != nil {
			return false, err
		}
	}
	ctx = context.WithoutCancel(ctx) // a stop interrupts a claim, but not a batch
	if err := r.locate(ctx); err != nil {
		return false, err
	}
	var readings []series.Reading
	var offsets []engine.Offset
	at := r.stored
	for len(readings)+len(offsets) < batchReadings {
		entries, err := r.session.Read(ctx, r.read, make([]engine.Entry, 0, 32))
		if err != nil {
			return false, err
		}
		for _, e := range entries {
			// One that was never sent is new, even if damage has set the queue's offsets back.
			if !e.Sent || uint64(e.Offset) > at {
				readings, at = r.parse(readings, e.Message), uint64(e.Offset)
			}
			offsets, r.read = append(offsets, e.Offset), e.Offset
			if len(readings) >= 2*batchReadings {
				break // one event can have a whole batch of readings; the rest is read again
			}
		}
		if more = len(entries) > 0; !more {
			break
		}
	}
	readings, left := r.takeVolatile(readings)
	if len(readings) > 0 {
		if err := r.store(ctx, readings, at); err != nil {
			return false, err
		}
	}
	for _, o := range offsets {
		r.session.Ack(o)
	}
	r.notices.send(ctx, r.s, r.org)
	return more || left, nil
}

func (r *recorder) takeVolatile(readings []series.Reading) (_ []series.Reading, more bool) {
	r.mu.Lock()
	waiting := r.volatile
	r.mu.Unlock()
	n, size := 0, 0
	for most := len(readings) + batchReadings; n < len(waiting) && len(readings) < most; n++ {
		readings, size = r.parse(readings, &waiting[n]), size+sizeOf(&waiting[n])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.skipped {
		r.notices.add("history", "overload", "Events with QoS 0 arrived faster than they could be recorded, and some were left out. Send with QoS 1 to lose none.")
	}
	clear(r.volatile[:n])
	r.volatile, r.bytes, r.skipped = r.volatile[n:], r.bytes-size, false
	return readings, n < len(waiting)
}

func (r *recorder) store(ctx context.Context, readings []series.Reading, at uint64) error {
	if err := r.s.Observe(ctx, r.org, readings); err != nil {
		return err
	}
	outcomes, err := r.s.Store.Append(ctx, r.org, readings, &at)
	if err != nil {
		r.located = false // a store in another process may have committed them
		return err
	}
	// Commit point: the readings and the position are durable.
	r.stored = at
	for i, outcome := range outcomes {
		if outcome == series.NoChannel {
			r.notices.add(readings[i].Source, "channels", tooManyChannels)
		}
	}
	return nil
}
