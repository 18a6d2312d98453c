package twin

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

const (
	maxWaiting = 8 << 20 // bytes of events with QoS 0 of one feed that wait; more do not count
	overhead   = 256     // bytes that a value takes beside its text, about
	atOnce     = 100     // events in one transaction; on a leader, devices
	retryAfter = time.Second
	pause      = 20 * time.Millisecond // after a lot that was not full
	// stepsPerSecond bounds the commits of a feed that keeps up, by a longer pause.
	stepsPerSecond = 11
)

// An arrived is an event that is to be worked off.
type arrived struct {
	typ, device, event string
	payload            []byte
	received           int64         // in Unix milliseconds
	offset             engine.Offset // 0: it came with QoS 0
}

// A feed is the session of one partition of an organisation, and who works its events off.
type feed struct {
	s        *Service
	org      auth.OrgID
	cursor   cursor
	control  worklink.Peer // if it is remote, s has no database
	consumer *consumer.Consumer

	turn chan struct{} // that of its orgFeeds; nil on a leader

	// These change only while the consumer is stopped.
	models map[string]*model
	topics *mapping.Table
	steps  *rate.Limiter
}

// parse returns the event that a message is, or the zero one.
func (f *feed) parse(m *engine.Message, findType func(*mapping.Match) error) (arrived, error) {
	match, ok := f.topics.Event(m.Topic)
	if !ok || m.Replayed {
		return arrived{}, nil
	}
	if err := findType(&match); err != nil {
		return arrived{}, err
	}
	decoded, err := f.topics.DecodeMatch(match, m.Payload, m.Retain)
	if err != nil {
		decoded = nil // it is reported as an event that is not JSON
	}
	return arrived{typ: match.Type, device: match.Device, event: match.EventName(), payload: decoded, received: m.Received}, nil
}

// Handle implements worklink.Worker.
func (f *feed) Handle(mux *worklink.Mux) { useModels.Handle(mux, f.use) }

// Start implements worklink.Worker. It takes the session, whose events wait until the feed gets its models.
func (f *feed) Start(ctx context.Context, control worklink.Peer) (lost <-chan struct{}, err error) {
	f.control, f.models = control, nil
	f.steps = rate.NewLimiter(stepsPerSecond, stepsPerSecond)
	for _, restart := range []bool{false, true} {
		f.cursor, err = getCursor.Call(ctx, control, restart)
		if err != nil {
			return nil, err
		}
		f.org = f.cursor.Org
		f.consumer = consumer.New(consumer.Config{
			Engine:   partition.View(f.s.Engine, f.cursor.Layout, f.cursor.Partition),
			ReadSize: atOnce, BufferBytes: maxWaiting, RetryAfter: retryAfter,
			Report: func(err error) {
				f.s.Log.Error("cannot update device states; retrying", "org", string(f.org), "err", err)
			},
		})
		claim := engine.Claim{ID: engine.SessionID{Owner: self(f.org), Client: f.cursor.Session}, Expiry: engine.Forever, EndWhenFull: true}
		subscribed, err := f.consumer.Claim(ctx, claim)
		if err != nil {
			return nil, err
		}
		// A session without subscriptions may be a new one, left by an interrupted attempt.
		if subscribed || f.cursor.Opened == 0 {
			return f.consumer.Done(), nil
		}
		// The session has ended, and the position is not that of a new one.
		if err := f.consumer.Discard(ctx); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the session does not exist")
}

// Finish implements worklink.Worker.
func (f *feed) Finish(context.Context, bool) {
	if f.consumer != nil {
		f.consumer.Stop()
	}
}

// use has f work with other models until ctx ends or its consumer is stopped. After an error it
// goes on with those that it had.
func (f *feed) use(ctx context.Context, c *configuration) (struct{}, error) {
	f.consumer.Stop()
	err := f.subscribe(ctx, c.models, c.topics)
	if f.models != nil {
		// A step gets ctx rather than the loop's context: neither a change of models nor a lost session
		// may interrupt it while it publishes committed states.
		f.consumer.Start(ctx, func(context.Context) (bool, error) { return f.step(ctx) })
	}
	return struct{}{}, err
}

// subscribe has f receive the events of the types in models, and of no others.
func (f *feed) subscribe(ctx context.Context, models map[string]*model, topics *mapping.Table) error {
	var filters []string
	for typ := range models {
		if isThing(typ) {
			continue // things follow the states of their parts
		}
		filters = append(filters, topics.MappedEventFilters(typ)...)
		if topics.Standard().HasType(typ) {
			filters = append(filters, "iot-2/type/"+typ+"/id/+/evt/+/fmt/json")
		}
	}
	if err := f.consumer.SetFilters(ctx, filters); err != nil {
		return err
	}
	f.models, f.topics = models, topics
	return nil
}

// step is the feed's consumer.Step.
func (f *feed) step(ctx context.Context) (more bool, err error) {
	if skipped := f.consumer.TakeSkipped(); skipped > 0 {
		f.s.Log.Warn("events did not change device states, because too many came at once", "org", string(f.org), "events", skipped)
	}
	more, err = f.consumer.Consume(ctx, f.handle)
	if err == nil && !more {
		wait := max(pause, f.steps.Reserve().Delay())
		if f.control.Remote() {
			wait = leaderPause
		}
		sleep.For(ctx, wait) // what comes meanwhile is written together
	}
	return more, err
}

// handle applies one batch of events. They are either all queued or all of QoS 0.
func (f *feed) handle(ctx context.Context, batch *consumer.Batch) (err error) {
	findType := f.findTypes(ctx)
	var events []arrived
	devices, size := map[[2]string]bool{}, 0
	for entry := range batch.All(ctx) {
		var e arrived
		if entry.Message != nil {
			e, err = f.parse(entry.Message, findType) // what is no event has no model, and is passed over
			if err != nil {
				return err
			}
		}
		e.offset = entry.Offset
		events = append(events, e)
		devices[[2]string{e.typ, e.device}] = true
		size += overhead + len(e.payload)
		// Control's work for a lot from a leader depends on its devices, and not on its events.
		if len(events) >= atOnce && (!f.control.Remote() || len(devices) >= atOnce || size >= maxLeaderLot) {
			break
		}
	}
	if len(events) == 0 {
		return nil
	}
	n, err := f.apply(ctx, events)
	if err != nil {
		batch.DropBuffered() // they may have counted
		return err
	}
	batch.PutBack(len(events) - n)
	return nil
}
