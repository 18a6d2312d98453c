package history

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	queueMessages = 5_000_000
	queueBytes    = 2 << 30
	maxVolatile   = 16 << 20 // bytes of QoS 0 events that may wait in memory
	batchReadings = 20_000   // in one commit, roughly
	gatherFor     = 25 * time.Millisecond
)

// A recorder stores the events of one organisation. It also feeds the organisation's mappings,
// which need the same messages in the same order, so it runs for them while history is off.
type recorder struct {
	s        *Service
	org      auth.OrgID
	settings Settings
	consumer *consumer.Consumer
	stop     func()
	tracker  tracker
	waiters  chan chan struct{} // of AwaitDevices

	// Used by one goroutine at a time.
	stored   uint64      // the offset of the last event that is recorded
	located  bool        // stored is known
	fresh    bool        // the session is new, and the position not yet reset
	reported bool        // the current run of errors was logged
	reminder *time.Timer // wakes the consumer when notices are due
	notices  notices
	units    pendingUnits
	clocks   reading.Clocks
	lineages *devices.Lineages    // as of the current event
	meanings reading.TypeMeanings // likewise
	topics   []topic.Filter       // of what is recorded by topic
	stream   *mapper.Stream       // nil: no type has a mapping
}

func owner(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.System, ID: "history"}
}

// startRecorder returns once the session is subscribed or, if nothing needs it, gone.
func (s *Service) startRecorder(ctx context.Context, org auth.OrgID, set Settings) (*recorder, error) {
	r := &recorder{s: s, org: org, settings: set, stop: func() {}, waiters: make(chan chan struct{}, maxWaiters)}
	if len(set.filters()) == 0 {
		return r, s.Engine.Drop(ctx, owner(org))
	}
	r.configure(set)
	life := store.ForOrg(context.Background(), string(org))
	cfg := consumer.Config{
		Engine: s.Engine, ReadSize: 32, BufferBytes: maxVolatile, Ordered: true, AtMostOnce: !set.Enabled,
		Linger: gatherFor, RetryAfter: time.Second, Reclaim: r.reclaim, Report: r.report,
	}
	if set.Enabled {
		cfg.Missed = r.reportGap
	}
	r.consumer = consumer.New(cfg)
	if err := r.claim(ctx); err != nil {
		return nil, err
	}
	r.consumer.Start(life, r.step)
	r.stop = sync.OnceFunc(func() { r.finish(life) })
	s.running.Store(org, r)
	return r, nil
}

// finish stops the consumer, and records one more batch. The rest waits in the queue for the next start.
func (r *recorder) finish(ctx context.Context) {
	r.s.running.CompareAndDelete(r.org, r)
	r.consumer.Stop()
	ctx, cancel := context.WithCancel(ctx)
	cancel()           // a lost session is not claimed again
	_, _ = r.step(ctx) // after an error, the events are still waiting
	r.consumer.Release(ctx, func(lost int) bool {
		if r.settings.Enabled {
			r.giveUp(lost)
		}
		r.noteSkipped()
		r.sendNotices(ctx, true)
		return len(r.notices.open) == 0
	})
	r.s.trackers.CompareAndDelete(r.org, &r.tracker)
}

func (r *recorder) reportGap(ctx context.Context, gap consumer.Gap) error {
	summary := "Events with QoS 0 " + gap.String() + " may be missing, because a server failed or was cut off."
	return r.s.Alerts.Raise(ctx, alert.Alert{Org: r.org, Rule: "history.gap", Subject: wholeHistory + " (" + gap.Name() + ")", Summary: summary})
}

func (r *recorder) configure(set Settings) {
	r.settings, r.topics, r.stream = set, parseFilters(set.topicFilters()), nil
	if len(set.Table.Mapped()) > 0 {
		r.stream = r.s.Mapper.Stream(r.org, set.Table)
	}
}

// change has a running recorder go on with other mappings and topics. It keeps its session,
// so that no event with QoS 0 is missed. It reports false if it must be replaced instead.
func (r *recorder) change(ctx context.Context, set Settings) bool {
	if r.settings.sameRecording(set) {
		return true
	}
	if r.consumer == nil || r.settings.Enabled != set.Enabled || len(set.filters()) == 0 {
		return false
	}
	life := store.ForOrg(context.Background(), string(r.org))
	r.consumer.Stop()
	if err := r.consumer.SetFilters(ctx, set.filters()); err != nil {
		return false
	}
	r.configure(set)
	r.consumer.Start(life, r.step)
	return true
}

// locate reads the stored position, unless it is known.
func (r *recorder) locate(ctx context.Context) (err error) {
	if r.located {
		return nil
	}
	if r.fresh {
		err = r.resetPosition(ctx)
	} else {
		r.stored, err = r.s.Store.Position(ctx, r.org)
	}
	if err == nil {
		r.located, r.fresh = true, false
	}
	return err
}

// resetPosition tells the store that the queue's offsets start over.
func (r *recorder) resetPosition(ctx context.Context) error {
	if _, err := r.s.Store.Append(ctx, r.org, nil, new(uint64)); err != nil {
		return err
	}
	r.stored = 0
	return nil
}

func (r *recorder) claim(ctx context.Context) error {
	has, err := r.s.Engine.Stats(ctx, owner(r.org))
	if err != nil {
		return err
	}
	// Offsets start over in a new session, so the position is reset before one is made. If
	// the store is away, events must queue all the same, and record resets it before it reads.
	r.located, r.fresh = false, r.fresh || has.Sessions == 0
	if r.fresh {
		if err := r.locate(ctx); err != nil && errs.CodeOf(err) != errs.Unavailable {
			return err
		}
	}
	claim := engine.Claim{
		ID:     engine.SessionID{Owner: owner(r.org), Client: "history"},
		Expiry: engine.Forever, Queue: queueMessages, QueueBytes: queueBytes, DropOldest: true,
	}
	if err := r.consumer.Open(ctx, claim, r.settings.filters()); err != nil {
		return err
	}
	r.listening()
	return nil
}

// reclaim replaces a lost session, unless the organisation was deleted.
func (r *recorder) reclaim(ctx context.Context) error {
	all, err := r.s.readSettings(ctx, r.org)
	if err != nil || len(all[r.org].filters()) == 0 {
		return err
	}
	return r.claim(ctx)
}

// report logs the first error since the last success.
func (r *recorder) report(err error) {
	if !r.reported {
		r.s.try(context.Background(), "record the events of "+string(r.org), err)
		r.reported = true
	}
}

// step is the recorder's consumer.Step. When ctx has ended, it sends all notices that are left.
func (r *recorder) step(ctx context.Context) (more bool, err error) {
	last := ctx.Err() != nil
	started := time.Now().UnixMilli()
	waiters := len(r.waiters)
	var b *batch
	more, err = r.consumer.Consume(ctx, func(ctx context.Context, events *consumer.Batch) (err error) {
		b, err = r.record(context.WithoutCancel(ctx), events) // a stop interrupts a claim, but not a batch
		return err
	})
	if b != nil {
		r.afterCommit(context.WithoutCancel(ctx), b)
		if err == nil && !more {
			r.caughtUp(ctx, started, b.queued > 0)
		}
		b.release()
	}
	if err == nil {
		r.reported = false
	}
	if err == nil && !more {
		r.releaseWaiters(waiters)
	}
	r.sendNotices(ctx, last)
	return more, err
}

// record stores a batch of events, and returns it unless that fails.
func (r *recorder) record(ctx context.Context, events *consumer.Batch) (*batch, error) {
	if err := r.locate(ctx); err != nil {
		return nil, err
	}
	b := newBatch(r.stored)
	if err := r.stream.Begin(ctx); err != nil {
		return nil, err
	}
	for e := range events.All(ctx) {
		if err := r.add(ctx, b, e); err != nil {
			return nil, err
		}
		if b.size() >= batchReadings || r.stream.Full() {
			break
		}
	}
	if err := r.stream.Commit(ctx); err != nil { // new devices exist before their readings do
		return nil, err
	}
	if len(b.readings) > 0 {
		if err := r.store(ctx, b, events); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// add adds an event to a batch, unless it is recorded already.
func (r *recorder) add(ctx context.Context, b *batch, e engine.Entry) error {
	if e.Offset == 0 {
		return r.parse(ctx, b, e.Message)
	}
	b.queued++
	// One that was never sent is new, even if damage has set the queue's offsets back.
	if e.Sent && uint64(e.Offset) <= b.position {
		return nil
	}
	b.position = uint64(e.Offset)
	first := len(b.readings)
	err := r.parse(ctx, b, e.Message)
	if e.Sent { // some partitions may have it
		for i := first; i < len(b.readings); i++ {
			b.readings[i].Resent = b.position
		}
	}
	return err
}

// afterCommit saves the units of a recorded batch, and notes what was left out.
func (r *recorder) afterCommit(ctx context.Context, b *batch) {
	r.noteSkipped()
	r.saveUnits(ctx)
	now := time.Now()
	for _, p := range r.stream.Problems() {
		r.notices.add(problem{p.Subject, p.Kind, p.Problem}, now)
	}
	for _, p := range b.problems {
		if p.Guess && r.settings.Table.IsDevice(p.source) { // one alert for all devices of the type
			typ, _, _ := strings.Cut(p.source, ":")
			p.source = "type " + typ
		} else if p.Guess {
			p.source = "topics"
		}
		r.notices.add(p, now)
	}
}

// noteSkipped reports the events with QoS 0 that found no room.
func (r *recorder) noteSkipped() {
	skipped := r.consumer.TakeSkipped()
	if skipped == 0 {
		return
	}
	r.listening()
	overload := reading.Problem{Text: "Events with QoS 0 arrived faster than they could be recorded. Send with QoS 1 to lose none.", Lost: skipped}
	r.notices.add(problem{wholeHistory, "overload", overload}, time.Now())
}

func (r *recorder) store(ctx context.Context, b *batch, events *consumer.Batch) error {
	if b.position < r.stored {
		if err := r.resetPosition(ctx); err != nil {
			return err
		}
	}
	if err := r.s.Observe(ctx, r.org, b.readings); err != nil {
		return err
	}
	outcomes, err := r.s.Store.Append(ctx, r.org, b.readings, &b.position)
	r.s.watcher.Stored(r.org, err)
	r.s.announce(r.org, b.readings)
	if err != nil {
		// A store in another process may have committed them. So the position is read again, and
		// events with QoS 0, which have none, are given up rather than recorded twice.
		r.located = false
		r.giveUp(events.DropBuffered())
		return err
	}
	// Commit point: the readings and the position are durable.
	r.stored = b.position
	r.recordedBatch(b.readings)
	for i, outcome := range outcomes {
		if unit := b.units[i]; unit != "" && outcome.Kept() {
			r.noteUnit(b.readings[i].Name, unit)
		}
		if outcome == tsdb.Stored {
			continue
		}
		if p, ok := problemOf(&b.readings[i], outcome); ok {
			b.problems = append(b.problems, p)
		}
	}
	return nil
}

// giveUp reports the events with QoS 0 that could not be stored.
func (r *recorder) giveUp(lost int) {
	if lost == 0 {
		return
	}
	failed := reading.Problem{Text: "Events with QoS 0 could not be stored. Check the server's disk, and send with QoS 1 to lose none.", Lost: lost}
	r.notices.add(problem{wholeHistory, "storage", failed}, time.Now())
	r.noteSkipped()
	r.listening()
}

// sendNotices sends the notices that are due, and wakes the consumer when the next ones are.
func (r *recorder) sendNotices(ctx context.Context, last bool) {
	raise := func(a alert.Alert) error {
		a.Org = r.org
		err := r.s.Alerts.Raise(context.WithoutCancel(ctx), a)
		r.s.try(ctx, "report bad input", err)
		return err
	}
	again := r.notices.send(raise, time.Now(), last)
	if r.reminder != nil {
		r.reminder.Stop()
	}
	if !again.IsZero() && !last {
		r.reminder = time.AfterFunc(time.Until(again), r.consumer.Wake)
	}
}
