package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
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
	tracker  tracker

	// Used by one goroutine at a time.
	session engine.Session // nil: to be claimed
	stored  uint64         // the offset of the last event that is recorded
	located bool           // stored is known
	fresh   bool           // the session is new, and the position not yet reset
	read    engine.Offset
	notices notices
	units   pendingUnits
	clocks  map[string]reading.Clock // of sources whose times are wrong

	mu       sync.Mutex // guards the fields below
	volatile []engine.Message
	bytes    int
	skipped  int // events with QoS 0 that found no room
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
	r.stop = func() { cancel(); running.Wait(); s.trackers.CompareAndDelete(org, &r.tracker) }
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
	if err := c.SetFilters(ctx, r.settings.filters()); err != nil {
		return err
	}
	r.session, r.read = c.Session, 0
	r.listening()
	return nil
}

// Deliver takes an event with QoS 0.
func (r *recorder) Deliver(m *engine.Message, _ engine.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > maxVolatile {
		r.skipped++
		return
	}
	r.volatile = append(r.volatile, engine.Message{Topic: m.Topic, Payload: bytes.Clone(m.Payload), From: m.From,
		Received: cmp.Or(m.Received, time.Now().UnixMilli()), Sequence: m.Sequence})
	r.bytes += sizeOf(m)
	r.Wake()
}

// Skipped implements engine.Skipper.
func (r *recorder) Skipped(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped += n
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
		more, err := r.recordAndTrack(ctx)
		if away.Note(err) && !reported {
			r.s.try(ctx, "record the events of "+string(r.org), err)
			reported = true
		}
		update := r.sendNotices(ctx, stopping)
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
			case <-update:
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
	b := &batch{position: r.stored, units: map[int]string{}}
	if more, err = r.gather(ctx, b); err != nil {
		return false, err
	}
	if len(b.readings) > 0 {
		if err := r.store(ctx, b); err != nil {
			return false, err
		}
	}
	for _, o := range b.offsets {
		r.session.Ack(o)
	}
	r.release(b.volatile)
	r.saveUnits(ctx)
	now := time.Now()
	for _, p := range b.problems {
		r.notices.add(p, now)
	}
	return more, nil
}

// gather fills a batch with events in the order in which they were published, and reports
// whether more may be waiting. Those with QoS 0 wait in memory, and the others in the queue.
func (r *recorder) gather(ctx context.Context, b *batch) (more bool, err error) {
	// An event appears in the queue only once it is on disk, so one with QoS 0 can be here
	// before an earlier one. After the wait, none can have come before the first settled ones.
	settled := len(r.waiting())
	if settled > 0 {
		r.awaitQueue()
	}
	for b.size() < batchReadings {
		entries, err := r.session.Read(ctx, r.read, make([]engine.Entry, 0, 32))
		if err != nil {
			return false, err
		}
		waiting := r.waiting()
		if len(entries) == 0 {
			for b.volatile < settled && b.size() < batchReadings {
				r.parseVolatile(b, waiting)
			}
			return b.volatile < settled, nil
		}
		for _, e := range entries {
			if !r.parseQueued(b, e, waiting) {
				return true, nil // the rest is read again
			}
		}
	}
	return true, nil
}

// parseQueued adds a queued event, after the waiting ones that were published before it.
// It reports whether the batch had room: one event can have a whole batch of readings.
func (r *recorder) parseQueued(b *batch, e engine.Entry, waiting []engine.Message) bool {
	for b.size() < 2*batchReadings {
		if e.Message != nil && b.volatile < len(waiting) && waiting[b.volatile].Sequence < e.Message.Sequence {
			r.parseVolatile(b, waiting)
			continue
		}
		// One that was never sent is new, even if damage has set the queue's offsets back.
		if !e.Sent || uint64(e.Offset) > b.position {
			r.parse(b, e.Message)
			b.position = uint64(e.Offset)
		}
		b.offsets = append(b.offsets, e.Offset)
		r.read = e.Offset
		return true
	}
	return false
}

func (r *recorder) parseVolatile(b *batch, waiting []engine.Message) {
	r.parse(b, &waiting[b.volatile])
	b.volatile++
}

// awaitQueue waits until the queue has all that was published so far. If the engine fails
// or hangs, the events with QoS 0 are recorded all the same.
func (r *recorder) awaitQueue() {
	done := make(chan error, 1)
	r.session.Forget(0, func(err error) { done <- err })
	select {
	case <-done:
	case <-time.After(time.Second):
	}
}

// waiting returns the events with QoS 0 that are not stored yet.
func (r *recorder) waiting() []engine.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.volatile
}

// release frees the first n waiting events, and reports those that found no room.
func (r *recorder) release(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range n {
		r.bytes -= sizeOf(&r.volatile[i])
	}
	clear(r.volatile[:n])
	r.volatile = r.volatile[n:]
	if r.skipped > 0 {
		r.listening()
		overload := reading.Problem{Text: "Events with QoS 0 arrived faster than they could be recorded. Send with QoS 1 to lose none.", Lost: r.skipped}
		r.notices.add(problem{wholeHistory, "overload", overload}, time.Now())
		r.skipped = 0
	}
}

func (r *recorder) store(ctx context.Context, b *batch) error {
	if err := r.s.Observe(ctx, r.org, b.readings); err != nil {
		return err
	}
	outcomes, err := r.s.Store.Append(ctx, r.org, b.readings, &b.position)
	r.s.watcher.Stored(r.org, err)
	if err != nil {
		// A store in another process may have committed them. So the position is read again, and
		// events with QoS 0, which have none, are given up rather than recorded twice.
		r.located = false
		r.giveUp(b)
		return err
	}
	// Commit point: the readings and the position are durable.
	r.stored = b.position
	r.recordedBatch(b.readings)
	for i, outcome := range outcomes {
		if unit := b.units[i]; unit != "" && outcome.Kept() {
			r.noteUnit(b.readings[i].Name, unit)
		}
		if p, ok := problemOf(&b.readings[i], outcome); ok {
			b.problems = append(b.problems, p)
		}
	}
	return nil
}

// giveUp reports the events with QoS 0 in a batch that could not be stored.
func (r *recorder) giveUp(b *batch) {
	if b.volatile == 0 {
		return
	}
	failed := reading.Problem{Text: "Events with QoS 0 could not be stored. Check the server's disk, and send with QoS 1 to lose none.", Lost: b.volatile}
	r.notices.add(problem{wholeHistory, "storage", failed}, time.Now())
	r.release(b.volatile)
	r.listening()
}

// sendNotices returns a channel that tells when to call it again.
func (r *recorder) sendNotices(ctx context.Context, last bool) <-chan time.Time {
	raise := func(a alert.Alert) error {
		a.Org = r.org
		err := r.s.Alerts.Raise(context.WithoutCancel(ctx), a)
		r.s.try(ctx, "report bad input", err)
		return err
	}
	again := r.notices.send(raise, time.Now(), last)
	if again.IsZero() {
		return nil
	}
	return time.After(time.Until(again))
}
