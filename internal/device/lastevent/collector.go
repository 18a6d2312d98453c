package lastevent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

const (
	getOrder   worklink.Method[struct{}, order]  = "latest.order"
	sendEvents worklink.Method[digest, struct{}] = "latest.events"
	// flushEvents returns when a collector has sent the events that it holds. Every release that can grow a layout has this method.
	flushEvents worklink.Method[struct{}, struct{}] = "latest.flush"
)

// An order says what a collector subscribes to.
type order struct {
	Org       auth.OrgID
	Layout    engine.Layout
	Partition int
	Topics    mapping.TableSpec
}

// A digest is a batch of events that a collector on a leader sends to control.
type digest struct {
	Events  []collected
	Skipped int
}

type collected struct {
	Type, Device, Name, Format string
	Payload                    []byte
	Age                        time.Duration // the nodes' clocks may differ
}

// newSlot returns the slot of a collector that fills f. It runs on the partition's leader if the order has several partitions.
func (s *Service) newSlot(f *feed, o order) *worklink.Slot {
	c := worklink.Config{Org: o.Org, Partition: o.Partition, Local: &collector{feed: f}, Lost: s.supervisor.Wake}
	if o.Layout.Partitions() > 1 {
		c.Dial = s.Dial
	}
	c.Bind = func(mux *worklink.Mux) (fence func()) {
		getOrder.Handle(mux, func(context.Context, struct{}) (order, error) { return o, nil })
		sendEvents.Handle(mux, f.merge)
		return nil
	}
	return worklink.NewSlot(c)
}

func (f *feed) merge(_ context.Context, d digest) (struct{}, error) {
	now := f.now()
	for _, e := range d.Events {
		f.keep(records.DeviceName{Type: e.Type, ID: e.Device}, arrived{e.Name, e.Format, e.Payload, now.Add(-e.Age)})
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.skipped += d.Skipped
	return struct{}{}, nil
}

// A collector is the worker that subscribes a feed to events. In control's process, it uses the organisation's feed.
// On a leader it has its own feed, and sends control the latest event of each name once a second, however many have arrived.
type collector struct {
	feed       *feed
	engine     engine.Engine // only on a leader
	control    worklink.Peer
	subscribed bool
	sending    sync.WaitGroup
}

// NewWorker returns a worker that collects events on the leader of a partition.
func NewWorker(e engine.Engine) worklink.Worker { return &collector{engine: e} }

// Handle implements worklink.Worker. Control changes the topics by replacing the collector.
func (c *collector) Handle(mux *worklink.Mux) {
	flushEvents.Handle(mux, func(ctx context.Context, _ struct{}) (struct{}, error) {
		c.send(ctx)
		return struct{}{}, nil
	})
}

// Start implements worklink.Worker.
func (c *collector) Start(ctx context.Context, control worklink.Peer) (<-chan struct{}, error) {
	o, err := getOrder.Call(ctx, control, struct{}{})
	if err != nil {
		return nil, err
	}
	if control.Remote() {
		topics, err := o.Topics.Table()
		if err != nil {
			return nil, err
		}
		c.feed = newFeed(partition.View(c.engine, o.Layout, o.Partition), time.Now)
		c.feed.topics.Store(topics)
	}
	id := engine.SessionID{Owner: auth.Principal{Org: o.Org, Kind: auth.System, ID: "latest"}, Client: "latest"}
	filters := c.feed.topics.Load().EventFilters("+")
	if err := c.feed.consumer.Open(ctx, engine.Claim{ID: id, Clean: true}, filters); err != nil {
		return nil, err
	}
	c.control, c.subscribed = control, true
	if control.Remote() {
		c.sending.Go(func() { background.Every(ctx, sendEvery, func() { c.send(context.WithoutCancel(ctx)) }) })
	}
	return c.feed.consumer.Done(), nil
}

// Finish implements worklink.Worker.
func (c *collector) Finish(ctx context.Context, _ bool) {
	if !c.subscribed {
		return
	}
	c.subscribed = false
	c.sending.Wait()
	// The waiting events outlast an outage and a change of layout. After any other loss, as by a restore, they must not be written.
	lost := c.feed.consumer.Lost()
	if lost != nil && !engine.InDoubt(lost) && !errors.Is(lost, engine.ErrLayout) {
		c.feed.discard()
	}
	_ = c.feed.consumer.Discard(ctx) // otherwise the next collector takes the session over
	if c.control.Remote() {
		c.send(ctx)
	}
}

func (c *collector) send(ctx context.Context) {
	c.feed.writing.Lock() // digests must not overtake each other
	defer c.feed.writing.Unlock()
	all, skipped := c.feed.take()
	defer c.feed.finish(nil)
	d := digest{Skipped: skipped + c.feed.consumer.TakeSkipped()}
	for device, events := range all {
		for _, e := range events {
			d.Events = append(d.Events, collected{device.Type, device.ID, e.name, e.format, e.payload, time.Since(e.at)})
		}
	}
	if len(d.Events)+d.Skipped > 0 {
		_, _ = sendEvents.Call(ctx, c.control, d) // a broken link loses them, as a crash does
	}
}
