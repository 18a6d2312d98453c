package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A scan queues the retained messages that one subscription of a persistent session asks for.
// It begins as the subscription takes effect, and pauses while the queue has no room; see backfill.
//
// The holder's goroutine finds the topics; the loop decides about each, and
// looks then for what is retained at that moment. So that nothing overtakes a
// retained message while the scan goes on, whatever the loop queues for the
// session in the meantime has the topic decided first.
type scan struct {
	s   *session
	sub engine.Subscription
	ids []uint32

	// Of the loop.
	became *engine.Subscribed  // until Subscribe returns; then nil
	holder *handle             // that has called it
	done   map[string]struct{} // topics that were decided out of turn
	upto   string              // all topics up to this one are decided
	after  engine.Offset       // it waits until this entry, an earlier scan's last, is gone
	stored bool                // its subscription's record says that retained messages are owed
	err    error               // the first that nobody was told yet
}

// A keptMessage is a retained message as it goes into a queue.
type keptMessage struct {
	number  uint64
	qos     byte
	size    int64
	expires int64
	sealed  []byte
	from    auth.Principal
	topic   topic.Name
}

func keptOf(r sealedRecord, m *engine.Message) keptMessage {
	return keptMessage{r.message, m.QoS, m.QueuedSize(), r.expires, slices.Clone(r.sealed), m.From, m.Topic}
}

// errNoRoom pauses a scan.
var errNoRoom = errors.New("the queue has no room for more retained messages")

// What the loop decides about at a time.
const (
	scanChunk      = 64
	scanChunkBytes = 256 << 10
)

// run finds the topics after upto, and has the loop decide about them.
func (c *scan) run(ctx context.Context, h *handle, upto string) error {
	o := c.s.o
	done, err := o.e.read()
	if err != nil {
		return err
	}
	defer done()
	pending := o.pendingRetained(c.sub.Filter)
	part := &decision{scan: c, h: h, early: true}
	for name := range pending {
		if err := part.add(ctx, name, keptMessage{}); err != nil {
			return err
		}
	}
	if err := part.send(ctx); err != nil {
		return err
	}
	part = &decision{scan: c, h: h}
	err = o.walkRetainedAfter(ctx, c.sub.Filter, upto, pending, millis(o.e.now()), func(r sealedRecord, m *engine.Message) error {
		return part.add(ctx, m.Topic.String(), keptOf(r, m))
	})
	if err != nil {
		return err
	}
	return part.send(ctx)
}

// A decision is about a chunk of topics.
type decision struct {
	waiter
	scan  *scan
	h     *handle
	early bool // they are not in the order of the scan
	names []string
	found []keptMessage // of each, if it is still the one that is retained
	cost  int
}

// add adds a topic, and sends those before it if there are enough.
func (d *decision) add(ctx context.Context, name string, m keptMessage) error {
	d.names, d.found = append(d.names, name), append(d.found, m)
	d.cost += 256 + len(name) + len(m.sealed)
	if len(d.names) < scanChunk && d.cost < scanChunkBytes {
		return nil
	}
	return d.send(ctx)
}

// send has the loop decide about the topics added, and forgets them.
func (d *decision) send(ctx context.Context) error {
	if len(d.names) == 0 {
		return nil
	}
	o := d.scan.s.o
	l := o.e.loop
	if err := l.admit(ctx, o, d.cost, nil); err != nil {
		return err
	}
	op := *d
	op.waiter = newWaiter()
	*d = decision{scan: d.scan, h: d.h, early: d.early}
	err := l.do(ctx, &op, op.waiter)
	if errors.Is(err, engine.ErrClosed) {
		l.readmit(o, op.cost) // no matter if it ran after all: no one is admitted any more
	}
	return err
}

func (d *decision) run(l *loop) {
	l.building.charge(d.scan.s.o, d.cost)
	d.result <- d.decideAll(l)
}

func (d *decision) decideAll(l *loop) error {
	c := d.scan
	if !d.h.held() {
		return engine.ErrLost
	}
	if err := c.err; err != nil {
		c.err = nil
		return err
	}
	for i, name := range d.names {
		if !c.decided(name) {
			if _, err := c.decide(l, name, &d.found[i], false); err != nil {
				return err
			}
		}
		if d.early {
			c.done[name] = struct{}{}
		} else {
			delete(c.done, name)
			c.upto = name
		}
	}
	return nil
}

func (c *scan) decided(name string) bool {
	_, ok := c.done[name]
	return ok || name <= c.upto
}

// precede decides about the topic of a publication that is about to be queued.
func (c *scan) precede(l *loop, p *publication) {
	name := p.topic.String()
	if !c.sub.Filter.Match(p.topic) || c.decided(name) {
		return
	}
	if p.retains { // it takes the place of what was retained
		c.done[name] = struct{}{}
		return
	}
	exists, err := c.decide(l, name, nil, true)
	if err != nil && !errors.Is(err, errNoRoom) {
		c.err = err
	}
	if exists && err == nil {
		c.done[name] = struct{}{}
	}
}

// decide queues the retained message of a topic, and reports whether there is one. If it is urgent,
// it may take any room in the queue.
func (c *scan) decide(l *loop, name string, found *keptMessage, urgent bool) (exists bool, _ error) {
	s := c.s
	m, err := c.retained(name, found)
	if err != nil {
		return false, fmt.Errorf("read retained message: %w", err)
	}
	if m.number == 0 || m.expires != 0 && m.expires <= millis(l.e.now()) {
		return false, nil
	}
	if s.recipient.Load().permits(m.from, m.topic) == forbidden {
		return true, nil
	}
	qos := min(m.qos, c.sub.QoS) // [MQTT-3.8.4-8]
	if qos == 0 {
		if c.became != nil {
			c.became.Direct++
		}
		return true, nil
	}
	if err := l.e.health.refusal(); err != nil {
		return true, err
	}
	if !s.reserveForRetained(m.size, urgent) {
		return true, errNoRoom
	}
	e := entryRecord{qos: qos, retain: true, ids: c.ids, sealed: m.sealed}
	e.meta = meta{message: m.number, inline: true, size: m.size, expires: m.expires}
	offset, _ := l.queueEntry(s, &e)
	l.wait(&queued{s, offset})
	s.backfill.last[c.sub.Filter] = offset
	if c.became != nil {
		c.became.Last = offset
	}
	return true, nil
}

// retained returns what is retained for a topic now; its number is 0 if that is
// nothing, or goes to the session anyway.
func (c *scan) retained(name string, found *keptMessage) (m keptMessage, err error) {
	o := c.s.o
	o.retained.Lock()
	p := o.retained.pending[name]
	o.retained.Unlock()
	if p != nil && !p.refused {
		if len(p.message.Payload) == 0 || p.keptFor(c.s) {
			return m, nil
		}
		return keptMessage{p.number, p.qos, p.size, p.expires, p.sealed, p.message.From, p.topic}, nil
	}
	v, closer, err := o.e.db.Get(retainedKey(nil, o.id, name))
	if errors.Is(err, pebble.ErrNotFound) {
		return m, nil
	}
	if err != nil {
		return m, err
	}
	defer closer.Close()
	r, err := parseSealed(v)
	if err != nil {
		return m, err
	}
	if found != nil && found.number == r.message {
		return *found, nil
	}
	if o.sealer.Load() == nil {
		return m, errors.New("the organisation's key has been deleted")
	}
	full, err := o.unseal(context.Background(), r.message, r.sealed)
	if err != nil {
		return m, err
	}
	return keptOf(r, full), nil
}

// keptFor reports whether a session queues the publication.
func (p *publication) keptFor(s *session) bool {
	return slices.ContainsFunc(p.kept, func(t target) bool { return t.s == s })
}

// queued makes an entry visible when it is durable.
type queued struct {
	s      *session
	offset engine.Offset
}

func (q *queued) finish(l *loop, err error) {
	if err == nil {
		q.s.visible(recent{offset: q.offset}, false)
		l.wakeUp(q.s)
	}
}
