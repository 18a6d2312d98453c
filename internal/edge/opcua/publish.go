package opcua

import (
	"context"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

const (
	// publishRequests is how many Publish requests wait at the server, if it allows that many.
	publishRequests = 3
	// maxChanges is how many changes one message may hold.
	maxChanges = 50_000

	overflowAdvice = "unless the connection was down, raise interval"
)

// A message is a NotificationMessage. One without notifications is a keep-alive, and has
// the number that the next one will have.
type message struct {
	number    uint32
	published ticks
	keepAlive bool
	changes   []change
	ended     ua.StatusCode // why the server ended the subscription, if it did
}

// A change is a new value of a monitored item.
type change struct {
	handle uint32
	value  dataValue
}

func (r *reader) message() message {
	m := message{number: r.uint32(), published: r.ticks(), keepAlive: true}
	r.array(maxChanges, func() {
		m.keepAlive = false
		x := r.extension()
		body := &reader{rest: x.body}
		switch standardID(x.encoding) {
		case id.DataChangeNotification_Encoding_DefaultBinary:
			body.array(maxChanges-len(m.changes), func() {
				m.changes = append(m.changes, change{handle: body.uint32(), value: body.dataValue(0)})
			})
		case id.StatusChangeNotification_Encoding_DefaultBinary:
			m.ended = body.status()
		}
		if body.err != nil {
			r.rest, r.err = nil, body.err
		}
	})
	return m
}

// requestPublications keeps Publish requests waiting at the server. They have no timeout,
// because a machine may stand still for any time; check notices silence.
func (w *watcher) requestPublications(ctx context.Context) error {
	s := w.subscription
	if s.heard.IsZero() {
		s.heard = time.Now()
	}
	for len(s.requests) < s.mostRequests {
		request := &ua.PublishRequest{SubscriptionAcknowledgements: s.acks}
		requestID, err := w.session.channel.send(ctx, request, w.session.token, 0)
		if err != nil {
			return err
		}
		s.requests[requestID], s.acks = true, nil
	}
	return nil
}

// receive handles the answers to Publish requests that have arrived.
func (w *watcher) receive(ctx context.Context) error {
	c := w.session.channel
	for len(c.unclaimed) > 0 {
		answer := c.unclaimed[0]
		c.unclaimed[0] = response{}
		c.unclaimed = c.unclaimed[1:]
		if w.subscription == nil {
			continue
		}
		// A request that was made for an earlier subscription can bring this one's message,
		// but its refusal says nothing about this one.
		current := w.subscription.requests[answer.requestID]
		delete(w.subscription.requests, answer.requestID)
		err := answer.check(id.PublishResponse_Encoding_DefaultBinary)
		switch {
		case err == nil:
			err = w.published(ctx, answer)
		case refusal(err) != 0 && current:
			err = w.publishRefused(ctx, refusal(err))
		case refusal(err) != 0:
			err = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *watcher) publishRefused(ctx context.Context, status ua.StatusCode) error {
	s := w.subscription
	switch {
	case status == ua.StatusBadTimeout:
		return nil
	case status == ua.StatusBadTooManyPublishRequests && s.mostRequests > 1:
		s.mostRequests--
		return nil
	case status == ua.StatusBadNoSubscription:
		return w.unsubscribe(ctx, "the server deleted the subscription")
	}
	w.subscribeAfter = time.Now().Add(retryEvery)
	return w.unsubscribe(ctx, "the server refused to publish: "+describe(status))
}

func (w *watcher) published(ctx context.Context, answer response) error {
	s, r := w.subscription, answer.body
	subscriptionID := r.uint32()
	r.array(len(r.rest), func() { r.uint32() }) // the numbers that it can send again
	more := r.byte() != 0
	m := r.message()
	if r.err != nil || subscriptionID != s.id {
		return r.err
	}
	s.heard = time.Now()
	if err := w.republish(ctx, m.number); err != nil {
		return err
	}
	if err := w.deliver(ctx, m, answer.arrived); err != nil {
		return err
	}
	w.resumes = 0
	if w.subscription == nil || more {
		return nil
	}
	w.endPublication()
	return w.release(ctx, answer.arrived)
}

// endPublication warns of each queue that was full, because some servers drop changes from a full queue
// without setting the overflow bit. It ignores a queue that a single publication always fills.
func (w *watcher) endPublication() {
	for _, p := range w.subscription.points {
		x := p.item
		if x.delivered >= x.queue && x.queue > 2*w.subscription.samplesPerPublication(x.sampling) {
			w.warnOf(p, "the server's queue overflowed or was full, so changes may be missing; "+overflowAdvice)
		}
		x.delivered = 0
	}
}

// republish asks for the messages before a number that have not arrived, as happens when a
// connection breaks.
func (w *watcher) republish(ctx context.Context, number uint32) error {
	s := w.subscription
	wanted, lost := s.sequence.missing(number)
	for _, n := range wanted {
		request := &ua.RepublishRequest{SubscriptionID: s.id, RetransmitSequenceNumber: n}
		r, err := w.session.call(ctx, request, id.RepublishResponse_Encoding_DefaultBinary)
		if refusal(err) != 0 {
			s.sequence.unavailable(len(wanted))
			lost = true
			continue
		}
		if err != nil {
			return err
		}
		if err := w.redeliver(ctx, r); err != nil || w.subscription == nil {
			return err
		}
	}
	if lost {
		w.warn("the server could not repeat a lost message, so changes are missing")
		w.refresh()
	}
	return nil
}

func (w *watcher) redeliver(ctx context.Context, r *reader) error {
	m := r.message()
	if r.err != nil {
		return r.err
	}
	return w.deliver(ctx, m, time.Now())
}

// refresh schedules an immediate read of all points, because their last change may be among the lost ones.
func (w *watcher) refresh() {
	for _, p := range w.points {
		p.held, p.due = nil, time.Time{}
	}
}

// deliver reports the changes in a message.
func (w *watcher) deliver(ctx context.Context, m message, arrived time.Time) error {
	s := w.subscription
	if s == nil {
		return nil
	}
	if m.keepAlive {
		s.sequence.keepAlive(m.number)
		return nil
	}
	renumbered, err := w.checkNamespaces(ctx)
	if err != nil || renumbered {
		return err
	}
	published, ok := w.session.clock.convert(m.published, arrived)
	if !ok || arrived.Sub(published) > 2*sessionTimeout {
		published = arrived
	}
	later := map[uint32]int{} // how many more changes of each item follow
	for _, c := range m.changes {
		later[c.handle]++
	}
	for _, c := range m.changes {
		later[c.handle]--
		p := s.points[c.handle]
		if p == nil {
			continue
		}
		p.item.delivered++
		// Without timestamps, the changes of an item are taken to be its latest samples.
		estimate := earlier(published, arrived).Add(-time.Duration(later[c.handle]) * p.item.sampling)
		if err := w.changed(ctx, p, c.value.detached(), arrived, estimate); err != nil {
			// Half a message cannot be repeated, so the session must not be resumed.
			w.resumes = maxResumes
			return err
		}
	}
	s.sequence.received(m.number)
	s.acks = append(s.acks, &ua.SubscriptionAcknowledgement{SubscriptionID: s.id, SequenceNumber: m.number})
	if m.ended != 0 {
		return w.unsubscribe(ctx, "the server ended the subscription: "+describe(m.ended))
	}
	return nil
}

func (w *watcher) changed(ctx context.Context, p *point, v dataValue, arrived, estimate time.Time) error {
	const overflow = 0x0480 // the bits InfoType and Overflow
	if v.status&overflow == overflow {
		w.warnOf(p, "the server's queue overflowed, so changes are missing; "+overflowAdvice)
	} else if code(v.status) == ua.StatusGoodOverload {
		w.warnOf(p, "the server is overloaded and samples less often, so changes may be missing; raise interval")
	}
	// An item's first value usually repeats the one that was read. From a server's cache, it can be older.
	older := v.source.valid() && v.source < p.stamp && p.stamp-v.source < clockJump && good(v.status)
	if older || p.digest == w.digestOf(v) {
		return nil
	}
	p.held, p.stamp = nil, 0
	if err := w.record(ctx, p, v, w.timeOfChange(p, v, arrived, estimate)); err != nil {
		return err
	}
	if missing(v.status) || v.status == ua.StatusBadResponseTooLarge {
		w.types.reset()
		return w.unmonitor(ctx, []*point{p})
	}
	return nil
}
