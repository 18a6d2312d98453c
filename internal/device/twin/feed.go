package twin

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxWaiting = 8 << 20 // bytes of events with QoS 0 of one organisation that wait; more do not count
	overhead   = 256     // bytes that a value takes beside its text, about
	atOnce     = 100     // events in one transaction
	retryAfter = time.Second
	pause      = 20 * time.Millisecond // after a lot that was not full
)

// An arrived is an event that is to be worked off.
type arrived struct {
	typ, device, event string
	payload            []byte
	received           int64         // in Unix milliseconds
	offset             engine.Offset // 0: it came with QoS 0
}

// A feed is the session of one organisation, and who works its events off.
type feed struct {
	s        *Service
	org      auth.OrgID
	name     string  // of the session
	version  version // of what is used; of follow only
	consumer *consumer.Consumer

	turn chan struct{} // has room for one: who has it works on states

	// These change only while the consumer is stopped.
	models map[string]*model
	topics *mapping.Table
}

// parse returns the event that a message is.
func (f *feed) parse(m *engine.Message) (arrived, bool) {
	match, ok := f.topics.Event(m.Topic)
	if !ok {
		return arrived{}, false
	}
	return arrived{typ: match.Type, device: match.Device, event: match.EventName(), payload: m.Payload, received: m.Received}, true
}

// open takes the session of an organisation's events, with what waits in it.
func (s *Service) open(ctx context.Context, org auth.OrgID) (*feed, error) {
	f := &feed{s: s, org: org, turn: make(chan struct{}, 1)}
	f.consumer = consumer.New(consumer.Config{
		Engine: s.Engine, ReadSize: atOnce, BufferBytes: maxWaiting, RetryAfter: retryAfter, Supervisor: s.supervisor,
		Report: func(err error) { s.Log.Error("cannot update device states; retrying", "org", string(org), "err", err) },
	})
	name, position, err := s.position(ctx, org)
	if err != nil {
		return nil, err
	}
	for range 2 {
		f.name = name
		claim := engine.Claim{ID: engine.SessionID{Owner: self(org), Client: name}, Expiry: engine.Forever, EndWhenFull: true}
		subscribed, err := f.consumer.Claim(ctx, claim)
		if err != nil {
			return nil, err
		}
		// A session without subscriptions may be a new one, left by an interrupted attempt.
		if subscribed || position == 0 {
			return f, nil
		}
		// The session has ended, and a new one counts from the beginning: under another
		// name, so that no position is taken for one of the old.
		if err := f.consumer.Discard(ctx); err != nil {
			return nil, err
		}
		if name, position, err = s.rename(ctx, org); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the session does not exist")
}

// position returns the name of an organisation's session and how far it is worked off.
func (s *Service) position(ctx context.Context, org auth.OrgID) (name string, position int64, err error) {
	none := errors.New("none")
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		return store.NoRow(tx.QueryRowContext(ctx, `SELECT session, position FROM twin_position WHERE org = $1`, org).Scan(&name, &position), none)
	})
	if errors.Is(err, none) {
		return s.rename(ctx, org)
	}
	return name, position, err
}

func (s *Service) rename(ctx context.Context, org auth.OrgID) (name string, position int64, err error) {
	name = "state-" + rand.Text()
	return name, 0, s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		const q = `INSERT INTO twin_position (org, session, position) VALUES ($1, $2, 0) ON CONFLICT (org) DO UPDATE SET session = excluded.session, position = 0`
		_, err := tx.ExecContext(ctx, q, org, name)
		return errs.While("name session", err)
	})
}

// use has f work with other models until ctx ends or its consumer is stopped. After an error it
// goes on with those that it had.
func (f *feed) use(ctx context.Context, models map[string]*model, topics *mapping.Table) error {
	f.consumer.Stop()
	err := f.subscribe(ctx, models, topics)
	if f.models != nil {
		// A step gets ctx rather than the loop's context: neither a change of models nor a lost session
		// may interrupt it while it publishes committed states.
		f.consumer.Start(ctx, func(context.Context) (bool, error) { return f.step(ctx) })
	}
	return err
}

// subscribe has f receive the events of the types in models, and of no others.
func (f *feed) subscribe(ctx context.Context, models map[string]*model, topics *mapping.Table) error {
	var filters []string
	for typ := range models {
		switch {
		case isThing(typ): // things follow the states of their parts
		case topics == mapping.Watson:
			filters = append(filters, "iot-2/type/"+typ+"/id/+/evt/+/fmt/json")
		default:
			filters = append(filters, topics.EventFilters(typ)...)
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
		sleep.For(ctx, pause) // what comes meanwhile is written together
	}
	return more, err
}

// handle applies one batch of events. They are either all queued or all of QoS 0.
func (f *feed) handle(ctx context.Context, batch *consumer.Batch) error {
	var events []arrived
	for entry := range batch.All(ctx) {
		var e arrived
		if entry.Message != nil {
			e, _ = f.parse(entry.Message) // what is no event has no model, and is passed over
		}
		e.offset = entry.Offset
		events = append(events, e)
		if len(events) == atOnce {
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
