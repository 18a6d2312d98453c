package forwarding

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	atOnce     = 50      // messages that are worked off together
	maxBatch   = 1 << 20 // bytes of the messages in one request
	maxWaiting = 4 << 20 // bytes of messages with QoS 0 that wait for one outlet; more is lost
	overhead   = 256     // bytes that a message takes beside its payload, about

	firstTry = time.Second
	lastTry  = time.Minute // the longest pause between two tries
)

// A message is one that an outlet has received.
type message struct {
	id      string // the same whenever it is read
	topic   string
	payload []byte
	at      time.Time // when it was read first
}

// A job says what an outlet does with messages.
type job interface {
	filters() []string
	// plan yields the requests that are to be made, and an error for each that cannot be.
	// It builds them one at a time, because together they can be far larger than the messages.
	plan([]message) iter.Seq2[request, error]
}

// A State says how an outlet is doing since this server has begun it, or it was changed.
type State struct {
	Sent   uint64    // requests that the other side has taken
	Lost   uint64    // those that it never would take, and those that could not be made
	Error  string    // why the latest did not arrive, as far as the organisation may know; "": it did
	Failed time.Time // when that was
	Loss   string    // why the latest message was given up; a later success does not clear it
}

// A worker works off what one outlet receives.
type worker struct {
	*engine.Signals
	s       *Service
	name    name
	version int64
	job     job
	session engine.Session
	stop    context.CancelFunc
	own     context.Context // ends with stop
	over    chan struct{}

	life string // is in the ids of messages with QoS 0, which are counted from 1 by each worker

	mu      sync.Mutex // guards the fields below
	state   State
	waiting []message // with QoS 0
	size    int       // of waiting
	seen    uint64    // messages with QoS 0
}

// Deliver implements engine.Sink, for messages with QoS 0.
func (w *worker) Deliver(m *engine.Message, _ engine.Delivery) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen++
	if w.size+overhead+len(m.Payload) > maxWaiting {
		w.state.Lost++
		return
	}
	w.size += overhead + len(m.Payload)
	w.waiting = append(w.waiting, message{fmt.Sprintf("%s-%s-%d", w.name.id, w.life, w.seen), m.Topic.String(), append([]byte{}, m.Payload...), w.s.now()})
	w.Wake()
}

// Skipped implements engine.Skipper.
func (w *worker) Skipped(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.Lost += uint64(n)
}

// take returns some of the messages with QoS 0.
func (w *worker) take() []message {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := min(len(w.waiting), atOnce)
	some := w.waiting[:n:n]
	w.waiting = w.waiting[n:]
	for _, m := range some {
		w.size -= overhead + len(m.payload)
	}
	return some
}

// Lost implements engine.Sink.
func (w *worker) Lost(why error) {
	w.Signals.Lost(why)
	w.stop()
}

// ended reports whether the queue was given up.
func (w *worker) ended() bool {
	return errors.Is(w.Reason(), engine.ErrEnded)
}

// State returns how an outlet is doing. One that does not run has done nothing.
func (s *Service) State(org auth.OrgID, id string) State {
	s.mu.Lock()
	w := s.running[name{org, id}]
	s.mu.Unlock()
	if w == nil {
		return State{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// job returns what is stored under a name as what it does.
func (s *Service) job(ctx context.Context, n name) (j job, err error) {
	sealer, err := s.Ring.Sealer(ctx, n.org)
	if err != nil {
		return nil, err
	}
	err = s.DB.View(store.ForOrg(ctx, string(n.org)), func(tx *store.Tx) error {
		x, a, c := work{tx, n.org, sealer}, new(Action), new(Connector)
		err := read(ctx, x, n.id, a)
		if err == nil || errs.CodeOf(err) != errs.NotFound {
			j = a
			return err
		}
		if err := read(ctx, x, n.id, c); err != nil {
			return err
		}
		j, c.org = c, string(n.org)
		return read(ctx, x, c.Service, &c.remote)
	})
	return j, err
}

// open takes the session of an outlet, and begins to receive what it is for. before is
// its previous worker, or nil.
func (s *Service) open(ctx context.Context, n name, version int64, before *worker) (_ *worker, err error) {
	w := &worker{s: s, name: n, version: version, life: rand.Text()[:8], Signals: engine.NewWatchedSignals(s.lost), over: make(chan struct{})}
	w.own, w.stop = context.WithCancel(ctx)
	defer func() {
		if err != nil {
			w.stop()
		}
	}()
	if w.job, err = s.job(ctx, n); err != nil {
		return nil, fmt.Errorf("outlet %s: %w", n.id, err)
	}
	if before != nil && before.ended() {
		w.state = State{Error: "queued messages were dropped, because the receiver did not accept them and the queue was full", Failed: s.now()}
		s.Log.Warn("an outlet has lost queued messages: its receiver did not accept them, and the queue was full", "org", string(n.org), "outlet", n.id)
	}
	if before != nil && before.version == version && engine.InDoubt(before.Reason()) { // only the engine has changed
		before.mu.Lock()
		w.state, w.waiting, w.size = before.state, slices.Clone(before.waiting), before.size
		before.mu.Unlock()
	}
	c, err := s.Engine.Claim(ctx, engine.Claim{ID: n.session(), Expiry: engine.Forever, EndWhenFull: true, Sink: w})
	if err != nil {
		return nil, fmt.Errorf("outlet %s: claim session: %w", n.id, err)
	}
	w.session = c.Session
	if err := c.SetFilters(ctx, w.job.filters()); err != nil {
		return nil, errors.Join(err, c.Session.Close(ctx, engine.Close{Expiry: engine.Forever}))
	}
	w.Wake()
	return w, nil
}

// end stops w. Its session stays.
func (w *worker) end(ctx context.Context) {
	w.stop()
	select {
	case <-w.over:
	case <-ctx.Done():
	}
}

func (n name) session() engine.SessionID {
	return engine.SessionID{Owner: auth.Principal{Org: n.org, Kind: auth.System, ID: "outlet"}, Client: n.id}
}

// discard ends the session of an outlet, whether or not it is still held.
func (s *Service) discard(ctx context.Context, n name) error {
	c, err := s.Engine.Claim(ctx, engine.Claim{ID: n.session(), Clean: true, Sink: deaf{engine.NewSignals()}})
	if err == nil {
		err = c.Session.Close(ctx, engine.Close{})
	}
	return errs.While("outlet "+n.id+": end session", err)
}

// deaf is the sink of a session without subscriptions.
type deaf struct{ *engine.Signals }

func (deaf) Deliver(*engine.Message, engine.Delivery) {}

// run works messages off until it is stopped.
func (w *worker) run() {
	defer close(w.over)
	var after engine.Offset
	var away engine.Outage
	for {
		select {
		case <-w.own.Done():
			return
		case <-w.Woken():
		}
		for more := true; more && w.own.Err() == nil; {
			direct := w.take()
			w.bring(direct)
			entries, err := w.session.Read(w.own, after, make([]engine.Entry, 0, atOnce))
			if away.Note(err) && w.own.Err() == nil {
				w.s.Log.Error("an action or connector cannot read its queue; retrying", "org", string(w.name.org), "outlet", w.name.id, "err", err)
			}
			if engine.Away(err) {
				sleep.For(w.own, engine.RetryAfter)
				continue
			} else if err != nil {
				sleep.For(w.own, lastTry)
				continue
			}
			if !w.bring(w.messages(entries)) {
				return
			}
			for _, x := range entries {
				// Commit point: the other side has it, and it does not come again.
				w.session.Ack(x.Offset)
				after = x.Offset
			}
			more = len(direct)+len(entries) > 0
		}
	}
}

func (w *worker) messages(entries []engine.Entry) (all []message) {
	for _, x := range entries {
		if x.Message != nil {
			all = append(all, message{fmt.Sprintf("%s-%d", w.name.id, x.Offset), x.Message.Topic.String(), x.Message.Payload, w.s.now()})
		}
	}
	return all
}

// bring makes all requests that follow from messages, and reports whether it has come to
// the end of them.
func (w *worker) bring(all []message) bool {
	for len(all) > 0 {
		n := batchLength(all)
		for r, err := range w.job.plan(all[:n]) {
			if w.own.Err() != nil {
				return false
			}
			if err != nil {
				w.note(errs.Wrap(errs.Invalid, err, err.Error()), true)
				continue
			}
			w.deliver(r)
		}
		all = all[n:]
	}
	return w.own.Err() == nil
}

// batchLength returns how many of the messages fit into maxBatch, and at least one.
func batchLength(all []message) int {
	size := 0
	for i, m := range all {
		size += len(m.payload)
		if size > maxBatch && i > 0 {
			return i
		}
	}
	return len(all)
}

// note remembers how a request went. over: it is not tried again.
func (w *worker) note(err error, over bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.state.Sent++
		w.state.Error = ""
		return
	}
	w.state.Error, w.state.Failed = errs.Message(err), w.s.now()
	if over {
		w.state.Loss = w.state.Error
		w.state.Lost++
	}
}
