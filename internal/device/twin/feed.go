package twin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxWaiting = 8 << 20 // bytes of events with QoS 0 of one organisation that wait; more do not count
	overhead   = 256     // bytes that an event takes beside its payload, about
	atOnce     = 100     // events in one transaction
	retryAfter = time.Second
	pause      = 20 * time.Millisecond // after a lot that was not full
)

// An arrived is an event that is to be worked off.
type arrived struct {
	typ, device, event string
	payload            []byte
	offset             engine.Offset // 0: it came with QoS 0
}

// A feed is the session of one organisation, and who works its events off.
type feed struct {
	*engine.Signals
	s       *Service
	org     auth.OrgID
	name    string  // of the session
	version version // of what is used; of follow only
	claimed engine.Claimed

	ask  chan request
	end  chan struct{}
	over chan struct{}
	turn chan struct{} // has room for one: who has it works on states

	// Of run only:
	models map[string]*model
	after  engine.Offset // the last entry that was worked off

	mu      sync.Mutex // guards the fields below
	waiting []arrived
	size    int
	skipped int
}

// A request has a feed use other models from then on.
type request struct {
	models map[string]*model
	done   chan error
}

// parse returns the event that a message is.
func parse(m *engine.Message) (arrived, bool) {
	l := strings.Split(m.Topic.String(), "/") // iot-2/type/T/id/D/evt/E/fmt/json
	if len(l) != 9 {
		return arrived{}, false
	}
	return arrived{typ: l[2], device: l[4], event: l[6], payload: m.Payload}, true
}

// Deliver implements engine.Sink, for events with QoS 0.
func (f *feed) Deliver(m *engine.Message, _ engine.Delivery) {
	e, ok := parse(m)
	if !ok {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.size+overhead+len(m.Payload) > maxWaiting {
		f.skipped++
		return
	}
	e.payload = append([]byte{}, m.Payload...)
	f.size += overhead + len(m.Payload)
	f.waiting = append(f.waiting, e)
	f.Wake()
}

// Skipped implements engine.Skipper.
func (f *feed) Skipped(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.skipped += n
}

// open takes the session of an organisation's events, with what waits in it.
func (s *Service) open(ctx context.Context, org auth.OrgID) (*feed, error) {
	f := &feed{s: s, org: org, Signals: engine.NewWatchedSignals(s.lost), ask: make(chan request), end: make(chan struct{}), over: make(chan struct{}), turn: make(chan struct{}, 1)}
	name, position, err := s.position(ctx, org)
	if err != nil {
		return nil, err
	}
	for range 2 {
		f.name, f.after = name, 0
		c, err := s.Engine.Claim(ctx, engine.Claim{ID: engine.SessionID{Owner: self(org), Client: name}, Expiry: engine.Forever, EndWhenFull: true, Sink: f})
		if err != nil {
			return nil, fmt.Errorf("claim session: %w", err)
		}
		f.claimed = c
		// A session without subscriptions may be a new one, left by an interrupted attempt.
		if len(c.Subscriptions) > 0 || position == 0 {
			f.Wake()
			return f, nil
		}
		// The session has ended, and a new one counts from the beginning: under another
		// name, so that no position is taken for one of the old.
		if err := c.Session.Close(ctx, engine.Close{}); err != nil {
			return nil, fmt.Errorf("close session: %w", err)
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
		return noRow("read position", tx.QueryRowContext(ctx, `SELECT session, position FROM twin_position WHERE org = $1`, org).Scan(&name, &position), none)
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

// use has f work with other models, and returns when it does.
func (f *feed) use(ctx context.Context, models map[string]*model) error {
	r := request{models, make(chan error, 1)}
	select {
	case f.ask <- r:
	case <-f.over:
		return engine.ErrLost
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-r.done:
		return err
	case <-f.over:
		return engine.ErrLost
	}
}

// stop ends f. Its session stays.
func (f *feed) stop(ctx context.Context) {
	close(f.end)
	select {
	case <-f.over:
	case <-ctx.Done():
	}
}

// subscribe has f receive the events of the types in models, and of no others.
func (f *feed) subscribe(ctx context.Context, models map[string]*model) error {
	var filters []string
	for typ := range models {
		if !isThing(typ) { // things follow the states of their parts
			filters = append(filters, "iot-2/type/"+typ+"/id/+/evt/+/fmt/json")
		}
	}
	if err := f.claimed.SetFilters(ctx, filters); err != nil {
		return err
	}
	f.models = models
	return nil
}

// run works events off, some at a time, until ctx or f ends.
func (f *feed) run(ctx context.Context) {
	defer close(f.over)
	retry := time.NewTimer(0)
	defer retry.Stop()
	var away engine.Outage
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.end:
			return
		case r := <-f.ask:
			r.done <- f.subscribe(ctx, r.models)
			f.Wake()
			continue
		case <-f.Woken():
		case <-retry.C:
		}
		if f.models == nil {
			continue // what waits is of types that are not known yet
		}
		more, err := f.work(ctx)
		if away.Note(err) && ctx.Err() == nil && !f.IsLost() {
			f.s.Log.Error("cannot update device states; retrying", "org", string(f.org), "err", err)
		}
		switch {
		case err != nil:
			retry.Reset(retryAfter)
		case more:
			f.Wake()
		default: // what comes meanwhile is written together
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	}
}

// take returns some of the events that came with QoS 0.
func (f *feed) take() []arrived {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.skipped > 0 {
		f.s.Log.Warn("events did not change device states, because too many came at once", "org", string(f.org), "events", f.skipped)
		f.skipped = 0
	}
	n := min(len(f.waiting), atOnce)
	some := f.waiting[:n:n]
	f.waiting = f.waiting[n:]
	for _, e := range some {
		f.size -= overhead + len(e.payload)
	}
	return some
}

// back gives back events for which there was no room in a lot.
func (f *feed) back(events []arrived) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range events {
		f.size += overhead + len(e.payload)
	}
	f.waiting = append(events, f.waiting...)
}

// work works off one lot of events of each kind, and reports whether there may be more
// at once.
func (f *feed) work(ctx context.Context) (more bool, err error) {
	if direct := f.take(); len(direct) > 0 {
		n, err := f.apply(ctx, direct)
		if err != nil {
			return false, err // with QoS 0 they may be lost
		}
		f.back(direct[n:])
		more = n == atOnce || n < len(direct)
	}
	entries, err := f.claimed.Session.Read(ctx, f.after, make([]engine.Entry, 0, atOnce))
	if err != nil || len(entries) == 0 {
		return more, errs.While("read events", err)
	}
	queued := make([]arrived, len(entries))
	for i, x := range entries {
		if x.Message != nil {
			queued[i], _ = parse(x.Message)
		}
		queued[i].offset = x.Offset
	}
	n, err := f.apply(ctx, queued)
	if err != nil {
		return false, err
	}
	for _, x := range entries[:n] {
		f.claimed.Session.Ack(x.Offset)
	}
	f.after = entries[n-1].Offset
	return more || n == atOnce || n < len(entries), nil
}
