package opcua

import (
	"context"
	"slices"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

const (
	// keepAliveEvery is how often an idle subscription should show that it is alive.
	keepAliveEvery = time.Second
	// queueBudget is how many values the server is asked to queue for all points together.
	// Each point gets between leastQueue and mostQueue of them.
	queueBudget, leastQueue, mostQueue = 20_000, 10, 1000
)

// A subscription is the server's side of the monitored points.
type subscription struct {
	id        uint32
	interval  time.Duration     // between publications, as the server revised it
	keepAlive time.Duration     // the longest silence
	points    map[uint32]*point // by the handle of their item

	requests     map[uint32]bool // the Publish requests that wait at the server
	mostRequests int
	sequence     sequence
	acks         []*ua.SubscriptionAcknowledgement
	heard        time.Time // its last message, or else the first request; zero before that
}

// An item is a monitored item.
type item struct {
	id, handle uint32
	sampling   time.Duration // as the server revised it
	queue      uint32        // likewise
	delivered  uint32        // changes in the present publication, which may take several messages
}

// resumed forgets the requests on the old channel.
func (s *subscription) resumed() {
	s.requests, s.heard = map[uint32]bool{}, time.Time{}
	s.sequence.resumed()
}

// subscribe asks the server to monitor the points that it can, and to publish their changes.
func (w *watcher) subscribe(ctx context.Context) error {
	now := time.Now()
	var ready []*point
	for _, p := range w.points {
		if p.item == nil && p.usable && now.After(p.monitorAfter) {
			ready = append(ready, p)
		}
	}
	if w.subscription == nil && len(ready) > 0 && now.After(w.subscribeAfter) {
		err := w.createSubscription(ctx)
		if refusal(err) != 0 {
			w.subscribeAfter = now.Add(retryEvery)
		} else if err != nil {
			return err
		}
	}
	if w.subscription == nil {
		return nil
	}
	if err := w.monitor(ctx, ready); err != nil {
		return err
	}
	return w.requestPublications(ctx)
}

func (w *watcher) createSubscription(ctx context.Context) error {
	interval := min(w.source.Interval, time.Second)
	r, err := w.session.call(ctx, &ua.CreateSubscriptionRequest{
		RequestedPublishingInterval: float64(interval.Milliseconds()),
		RequestedLifetimeCount:      uint32(2 * sessionTimeout / interval),
		RequestedMaxKeepAliveCount:  uint32(keepAliveEvery / interval),
		MaxNotificationsPerPublish:  1000,
		PublishingEnabled:           true,
	}, id.CreateSubscriptionResponse_Encoding_DefaultBinary)
	if err != nil {
		return err
	}
	s := &subscription{id: r.uint32(), points: map[uint32]*point{}, requests: map[uint32]bool{}, mostRequests: publishRequests}
	s.interval = max(r.milliseconds(), time.Millisecond)
	r.uint32() // its lifetime
	s.keepAlive = s.interval * time.Duration(min(max(r.uint32(), 1), 10_000))
	w.subscription = s
	return r.err
}

// silent reports whether keep-alives are overdue.
func (s *subscription) silent(timeout time.Duration) bool {
	return !s.heard.IsZero() && time.Since(s.heard) > 2*s.keepAlive+timeout
}

// unsubscribe gives up the subscription, if there is one. Its points are polled until there
// is a new one.
func (w *watcher) unsubscribe(ctx context.Context, reason string) error {
	s := w.subscription
	if s == nil {
		return nil
	}
	w.subscription = nil
	for _, p := range s.points {
		p.item, p.held, p.due = nil, nil, time.Time{}
	}
	if s.sequence.next == 0 { // it never worked
		w.subscribeAfter = time.Now().Add(retryEvery)
	}
	w.warn(reason + ", so changes may be missing; the agent subscribes again")
	request := &ua.DeleteSubscriptionsRequest{SubscriptionIDs: []uint32{s.id}}
	_, err := w.session.call(ctx, request, id.DeleteSubscriptionsResponse_Encoding_DefaultBinary)
	return ignoreRefusal(err)
}

// monitor creates items for points. Those that the server refuses stay polled.
func (w *watcher) monitor(ctx context.Context, points []*point) error {
	for _, p := range points {
		p.monitorAfter = time.Now().Add(retryEvery)
	}
	size := w.session.perMonitor
	for len(points) > 0 {
		size = min(size, len(points))
		err := w.createItems(ctx, points[:size])
		if tooLarge(refusal(err)) && size > 1 {
			size /= 2
			continue
		}
		if err != nil {
			return ignoreRefusal(err)
		}
		points = points[size:]
	}
	return nil
}

// samplesPerPublication returns how many values a queue must hold to lose none.
func (s *subscription) samplesPerPublication(sampling time.Duration) uint32 {
	return uint32((s.interval + sampling - 1) / sampling)
}

func (w *watcher) createItems(ctx context.Context, points []*point) error {
	s := w.subscription
	queue := uint32(min(max(queueBudget/len(w.points), leastQueue), mostQueue))
	queue = max(queue, 3*s.samplesPerPublication(w.source.Interval))
	request := &ua.CreateMonitoredItemsRequest{SubscriptionID: s.id, TimestampsToReturn: ua.TimestampsToReturnBoth}
	for _, p := range points {
		w.lastHandle++ // never reused, so that the queued changes of an old item are ignored
		request.ItemsToCreate = append(request.ItemsToCreate, &ua.MonitoredItemCreateRequest{
			ItemToMonitor:  attributeOf(p.node, ua.AttributeIDValue),
			MonitoringMode: ua.MonitoringModeReporting,
			RequestedParameters: &ua.MonitoringParameters{
				ClientHandle: w.lastHandle, SamplingInterval: float64(w.source.Interval.Milliseconds()),
				QueueSize: queue, DiscardOldest: true,
			},
		})
	}
	r, err := w.session.call(ctx, request, id.CreateMonitoredItemsResponse_Encoding_DefaultBinary)
	if err != nil {
		return err
	}
	if r.length() != len(points) {
		return errShort
	}
	now := time.Now()
	var lossy []*point
	for i, p := range points {
		status := r.status()
		x := &item{id: r.uint32(), handle: request.ItemsToCreate[i].RequestedParameters.ClientHandle}
		x.sampling = max(r.milliseconds(), w.source.Interval)
		x.queue = max(r.uint32(), 1)
		r.extension() // the result of a filter
		if r.err != nil {
			return r.err
		}
		if !good(status) {
			continue
		}
		p.item, s.points[x.handle] = x, p
		if x.queue < s.samplesPerPublication(x.sampling) {
			lossy = append(lossy, p) // polling sees more changes than this queue would keep
			continue
		}
		p.monitorAfter, p.due = time.Time{}, now.Add(w.source.Heartbeat)
	}
	return w.unmonitor(ctx, lossy)
}

// unmonitor deletes the items of points, which are polled from now on.
func (w *watcher) unmonitor(ctx context.Context, points []*point) error {
	var items []uint32
	for _, p := range points {
		items = append(items, p.item.id)
		delete(w.subscription.points, p.item.handle)
		p.item, p.held, p.due = nil, nil, time.Time{}
	}
	for some := range slices.Chunk(items, w.session.perMonitor) {
		request := &ua.DeleteMonitoredItemsRequest{SubscriptionID: w.subscription.id, MonitoredItemIDs: some}
		_, err := w.session.call(ctx, request, id.DeleteMonitoredItemsResponse_Encoding_DefaultBinary)
		if ignoreRefusal(err) != nil {
			return err
		}
	}
	return nil
}
