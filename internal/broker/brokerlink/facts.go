package brokerlink

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The bounds of the queue of facts, in estimated bytes.
const (
	maxBatch = 512 << 10
	maxMinor = 32 << 20 // beyond it, only logins, connects, disconnects, deletions and usage are queued
	maxQueue = 512 << 20
)

// A front's reports are rate-limited, so that the facts of a busy front share a call. A quiet one sends each at once.
const (
	reportEvery = 25 * time.Millisecond
	reportBurst = 40
)

// A fact is an event that a front reports to control asynchronously. Exactly one field is set.
type fact struct {
	Connected    *broker.Connect  `cbor:",omitempty"`
	Disconnected *ending          `cbor:",omitempty"`
	Failed       *ending          `cbor:",omitempty"`
	Answered     *ending          `cbor:",omitempty"`
	Refused      *broker.Refused  `cbor:",omitempty"`
	Used         *broker.Use      `cbor:",omitempty"`
	Reported     *broker.Report   `cbor:",omitempty"`
	Gone         *auth.Principal  `cbor:",omitempty"`
	Refusal      *refusal.Refusal `cbor:",omitempty"`
	Dropped      *refusal.Drop    `cbor:",omitempty"`
	Limit        *quota.Event     `cbor:",omitempty"`
	Warning      *warning         `cbor:",omitempty"`
	Usage        []increase       `cbor:",omitempty"`
	Admitted     *auth.Ref        `cbor:",omitempty"` // by a replica
}

type ending struct {
	Event broker.Disconnect // without Err
	Err   rpc.Error
	Took  time.Duration // to answer the CONNECT
}

func endingOf(d broker.Disconnect, took time.Duration) *ending {
	e := &ending{d, rpc.ErrorOf(d.Err), took}
	e.Event.Err = nil
	return e
}

func (e *ending) event() broker.Disconnect {
	d := e.Event
	d.Err = e.Err.Err()
	return d
}

type warning struct {
	Queue engine.Queue
	Kind  engine.Warning
}

// size estimates a fact's bytes from the texts whose length a client chooses.
func (x *fact) size() int {
	const rest = 512
	switch e := cmp.Or(x.Disconnected, x.Failed, x.Answered); {
	case e != nil:
		return rest + len(e.Event.Client) + len(e.Event.Certificate) + 3*len(e.Event.Reason)
	case x.Connected != nil:
		return rest + len(x.Connected.Client) + len(x.Connected.Certificate)
	case x.Admitted != nil:
		return rest + len(x.Admitted.Client)
	case x.Refused != nil:
		return rest + len(x.Refused.Client)
	case x.Used != nil:
		return rest + len(x.Used.Client) + len(x.Used.Certificate) + len(x.Used.Topic)
	case x.Reported != nil:
		return rest/4 + len(x.Reported.Device)
	case x.Limit != nil:
		return rest + len(x.Limit.Client)
	case x.Warning != nil:
		return 16 << 10
	}
	return 2*rest + 100*len(x.Usage)
}

const report rpc.Method[[]fact, none] = "control.report"

// A factQueue sends facts in order, and holds them while control is away.
type factQueue struct {
	wake    chan none
	sending sync.Mutex

	mu    sync.Mutex // guards the fields below
	facts []fact
	size  int
	// connects are the refused connections among facts, by their numbers. A repeat only raises
	// the Count, so that a flood is counted exactly and costs one fact in each call.
	connects map[string]*refusal.Refusal
}

func (q *factQueue) add(x fact) {
	most := maxMinor
	if x.Connected != nil || x.Admitted != nil || x.Disconnected != nil || x.Gone != nil || x.Usage != nil {
		most = maxQueue
	}
	if x.Reported != nil {
		most = maxMinor / 4 // the device's next event makes up for it
	}
	refusedConnect := x.Refusal != nil && x.Refusal.Action == refusal.Connect
	if refusedConnect {
		most = maxMinor / 4 // far more clients than control's log keeps; strangers must not crowd out other facts
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if refusedConnect && q.foldLocked(x.Refusal) {
		return
	}
	if q.size >= most {
		return
	}
	q.facts, q.size = append(q.facts, x), q.size+x.size()
	if refusedConnect {
		if q.connects == nil {
			q.connects = map[string]*refusal.Refusal{}
		}
		q.connects[x.Refusal.ID] = x.Refusal
	}
	signal(q.wake)
}

// foldLocked adds r to the queued refusal with the same number, and reports whether there is one.
func (q *factQueue) foldLocked(r *refusal.Refusal) bool {
	queued := q.connects[r.ID]
	if queued == nil {
		return false
	}
	count := queued.Count + r.Count
	*queued = *r // the latest has the reason
	queued.Count = count
	return true
}

func (q *factQueue) take() (_ []fact, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, size := 0, 0
	for ; n < len(q.facts) && size < maxBatch; n++ {
		size += q.facts[n].size()
		if r := q.facts[n].Refusal; r != nil {
			delete(q.connects, r.ID)
		}
	}
	batch := q.facts[:n]
	q.facts = q.facts[n:]
	q.size -= size
	if len(q.facts) == 0 {
		q.facts, q.connects = nil, nil
	}
	return batch, len(q.facts) > 0
}

// flush sends the facts that are queued. Those that arrive during its last call wait for the next flush.
func (q *factQueue) flush(ctx context.Context, conn *rpc.Conn) error {
	q.sending.Lock()
	defer q.sending.Unlock()
	for more := true; more; {
		var batch []fact
		batch, more = q.take()
		if len(batch) == 0 {
			break
		}
		if _, err := report.Call(ctx, conn, batch); err != nil {
			return err
		}
	}
	return nil
}

// run sends facts until ctx ends. After a lost batch it closes the link, so that control
// gets a fresh list of clients.
func (q *factQueue) run(ctx context.Context, conn *rpc.Conn) {
	defer conn.Close()
	limit := rate.NewLimiter(rate.Every(reportEvery), reportBurst)
	for limit.Wait(ctx) == nil {
		if q.flush(ctx, conn) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-q.wake:
		}
	}
}

// Flush sends the last facts and usage after the broker has shut down.
func (f *Front) Flush(ctx context.Context) error {
	u, _ := f.await(ctx, func(*uplink) bool { return true })
	if u == nil {
		return errNoLease
	}
	f.facts.add(fact{Usage: f.meter.read(f.broker, "")})
	defer context.AfterFunc(ctx, func() { u.conn.Close() })() // run may be in a call of its own
	return f.facts.flush(ctx, u.conn)
}

// LimitLog returns the log whose events go to control.
func (f *Front) LimitLog() *quota.Log { return f.limitLog }

// Warn tells control of a queue that fills up.
func (f *Front) Warn(q engine.Queue, kind engine.Warning) {
	f.facts.add(fact{Warning: &warning{q, kind}})
}

func (f *Front) fillFacts(c *broker.Config, timed bool) {
	add := f.facts.add
	c.LimitLog, c.Refusals = f.limitLog, refusal.NewLog(nil)
	c.Refusals.Watch(func(r refusal.Refusal) { add(fact{Refusal: &r}) })
	c.Connected = func(x broker.Connect) { add(fact{Connected: &x}) }
	c.Disconnected = func(d broker.Disconnect) { add(fact{Disconnected: endingOf(d, 0)}) }
	c.Failed = func(d broker.Disconnect) { add(fact{Failed: endingOf(d, 0)}) }
	c.Dropped = func(d refusal.Drop) { add(fact{Dropped: &d}) }
	c.Refused = func(r broker.Refused) { add(fact{Refused: &r}) }
	c.Reported = func(r broker.Report) { add(fact{Reported: &r}) }
	c.Used = func(u broker.Use) { add(fact{Used: &u}) }
	c.Gone = func(p auth.Principal) { add(fact{Gone: &p}) }
	if timed {
		c.Answered = func(d broker.Disconnect, began time.Time) { add(fact{Answered: endingOf(d, time.Since(began))}) }
	}
}

// report passes facts on. It skips those of a newer version.
func (p *peer) report(_ context.Context, facts []fact) (none, error) {
	h, c := p.hub, &p.hub.cfg.Broker
	if len(facts) >= queuedFacts {
		p.noteLag()
	}
	for _, x := range facts {
		switch {
		case p.storeless && (x.Gone != nil || x.Warning != nil):
			return none{}, errs.E(errs.Denied, "only a node that stores messages reports deletions and full queues")
		case x.Connected != nil:
			h.clients.connected(p, *x.Connected)
		case x.Disconnected != nil:
			h.clients.disconnected(p, x.Disconnected.event())
		case x.Failed != nil:
			c.Failed(x.Failed.event())
		case x.Answered != nil && c.Answered != nil:
			c.Answered(x.Answered.event(), time.Now().Add(-x.Answered.Took))
		case x.Refused != nil:
			c.Refused(*x.Refused)
		case x.Dropped != nil && c.Dropped != nil:
			c.Dropped(*x.Dropped)
		case x.Used != nil:
			c.Used(*x.Used)
		case x.Reported != nil && c.Reported != nil:
			c.Reported(*x.Reported)
		case x.Gone != nil:
			if x.Gone.Kind == auth.AnyKind {
				c.LimitLog.Forget(string(x.Gone.Org))
			}
			c.Gone(*x.Gone)
		case x.Refusal != nil:
			c.Refusals.Merge(*x.Refusal)
		case x.Limit != nil && slices.Contains(quota.All(), x.Limit.Limit) && x.Limit.Outcome <= quota.Ended:
			c.LimitLog.Add(*x.Limit)
		case x.Warning != nil:
			h.cfg.Warn(x.Warning.Queue, x.Warning.Kind)
		case x.Admitted != nil && h.cfg.Admitted != nil:
			h.cfg.Admitted(*x.Admitted)
		case x.Usage != nil:
			h.ledger.add(x.Usage)
		}
	}
	return none{}, nil
}
