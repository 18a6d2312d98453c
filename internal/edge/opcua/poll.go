package opcua

import (
	"context"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
)

const (
	// pollAhead lets points that are almost due share a request.
	pollAhead = 20 * time.Millisecond
	// pollGroup is how many values are read before they are reported.
	pollGroup = 2 * perRequest
	// tooLate is the lateness from which polling counts as too slow.
	tooLate = 15
	// maxHeld is how many heartbeats of a point may wait for the subscription.
	maxHeld = 16
	// longSampling is the sampling interval beyond which a heartbeat does not wait for a sample.
	longSampling = 5 * time.Second
)

// A heartbeat is a value that was read from a monitored point. It is held back until the
// subscription has delivered all that happened before it, because older changes may still
// be in the server's queue.
type heartbeat struct {
	value dataValue
	at    time.Time
}

// poll reads the points that are due.
func (w *watcher) poll(ctx context.Context) error {
	began := time.Now()
	var due []*point
	for _, p := range w.points {
		if p.node != nil && p.due.Before(began.Add(pollAhead)) {
			due = append(due, p)
		}
	}
	for group := range slices.Chunk(due, pollGroup) {
		var nodes []*ua.NodeID
		for _, p := range group {
			nodes = append(nodes, p.node)
		}
		sent := time.Now()
		values, err := w.session.read(ctx, nodes)
		if err != nil {
			return err
		}
		arrived := time.Now()
		renumbered, err := w.checkNamespaces(ctx)
		if err != nil || renumbered {
			return err
		}
		for i, p := range group {
			if p.item != nil {
				p.hold(heartbeat{values[i], sent})
			} else if err := w.polled(ctx, p, values[i], sent, arrived); err != nil {
				return err
			}
			w.schedule(p, values[i], began)
		}
		if w.subscription == nil {
			w.resumes = 0
		}
	}
	return nil
}

func (p *point) hold(h heartbeat) {
	if len(p.held) < maxHeld {
		p.held = append(p.held, h)
	}
}

// polled reports a value if it has changed, or if a heartbeat is due.
func (w *watcher) polled(ctx context.Context, p *point, v dataValue, sent, arrived time.Time) error {
	changed := p.digest != w.digestOf(v)
	quiet := sent.Sub(p.at).Abs() >= w.source.Heartbeat-w.pollPeriod()/2
	if !changed && !quiet && p.usable {
		return nil
	}
	// A first or unchanged value may be days old. What is known is that it holds now.
	at := sent
	if changed && p.usable {
		at = w.timeOfChange(p, v, arrived, sent)
	}
	p.stamp = v.source
	return w.record(ctx, p, v, at)
}

func (w *watcher) pollPeriod() time.Duration {
	return min(w.source.Interval, w.source.Heartbeat)
}

// schedule sets when a point is read next.
func (w *watcher) schedule(p *point, v dataValue, began time.Time) {
	period := w.pollPeriod()
	switch {
	case p.item != nil:
		period = w.source.Heartbeat
	case v.status == ua.StatusBadResponseTooLarge:
		period = retryEvery
	case !p.usable:
		period = min(max(period, time.Second), 5*time.Second)
	}
	p.due = p.due.Add(period)
	if p.due.After(began) {
		p.lateness = max(p.lateness-1, 0)
		return
	}
	p.due = began.Add(period)
	p.lateness = min(p.lateness+3, 2*tooLate)
}

// release reports the held heartbeats once the subscription has delivered all its changes up to the
// time until. A heartbeat that was followed by a change has already been removed.
func (w *watcher) release(ctx context.Context, until time.Time) error {
	for _, p := range w.points {
		for len(p.held) > 0 {
			h := p.held[0]
			wait := min(p.item.sampling, longSampling) + 2*w.subscription.interval + timeSlack
			if until.Sub(h.at) < wait {
				break
			}
			p.held = p.held[1:]
			if err := w.beat(ctx, p, h); err != nil {
				return err
			}
		}
	}
	return nil
}

// beat reports a heartbeat. If it shows a change that the server should have sent, the
// monitored item is dead, as happens when a node is deleted and created again.
func (w *watcher) beat(ctx context.Context, p *point, h heartbeat) error {
	missed := p.digest != w.digestOf(h.value) && p.item.sampling <= longSampling
	p.stamp = h.value.source
	if err := w.record(ctx, p, h.value, h.at); err != nil {
		return err
	}
	if missed && p.usable {
		w.warnOf(p, "the server did not report a change, so others may be missing; the node is monitored anew")
	}
	if missed || missing(h.value.status) {
		w.types.reset()
		return w.unmonitor(ctx, []*point{p})
	}
	return nil
}
