package lastevent

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// This file collects events on the leaders of an organisation's partitions.
// Control gets the latest of each name once a second, however many have arrived.

const (
	getOrder   rpc.Method[struct{}, order]  = "latest.order"
	sendEvents rpc.Method[digest, struct{}] = "latest.events"
)

// An order says what a leader collects.
type order struct {
	Org       auth.OrgID
	Layout    engine.Layout
	Partition int
	Topics    mapping.TableSpec
}

// A digest is what it has collected.
type digest struct {
	Events  []collected
	Skipped int
}

type collected struct {
	Type, Device, Name, Format string
	Payload                    []byte
	Age                        time.Duration // the nodes' clocks may differ
}

// link gives each partition a collector with these topics.
func (s *Service) link(ctx context.Context, f *feed, org auth.OrgID, layout engine.Layout, topics *mapping.Table) error {
	if f.links == nil || f.layout != layout || !topics.Equal(f.topics.Load()) {
		f.unlink()
		f.layout, f.links = layout, make([]*worklink.Link, layout.Partitions())
		f.topics.Store(topics)
	}
	failed := make([]error, len(f.links))
	var linking sync.WaitGroup
	for p, link := range f.links {
		if link != nil && link.Err() == nil {
			continue
		}
		if link != nil {
			link.Stop(false)
		}
		linking.Go(func() { f.links[p], failed[p] = s.startCollector(ctx, f, order{org, layout, p, topics.Spec()}) })
	}
	linking.Wait()
	return errors.Join(failed...)
}

func (s *Service) startCollector(ctx context.Context, f *feed, o order) (*worklink.Link, error) {
	mux := new(rpc.Mux)
	getOrder.Handle(mux, func(context.Context, struct{}) (order, error) { return o, nil })
	sendEvents.Handle(mux, func(_ context.Context, d digest) (struct{}, error) {
		now := f.now()
		for _, e := range d.Events {
			f.keep(name{e.Type, e.Device, e.Name}, arrived{e.Format, e.Payload, now.Add(-e.Age)})
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.skipped += d.Skipped
		return struct{}{}, nil
	})
	nc, err := s.Dial(ctx, o.Org, o.Partition)
	if err != nil {
		return nil, err
	}
	return worklink.Start(ctx, nc, mux, s.supervisor.Wake)
}

// unlink stops the feed's collectors, which first send what they have.
func (f *feed) unlink() {
	var stopping sync.WaitGroup
	for _, link := range f.links {
		if link != nil {
			stopping.Go(func() { link.Stop(false) })
		}
	}
	stopping.Wait()
	f.links = nil
}

// ServeLeader runs the collector that control asks for on nc, until the link, its session or ctx ends.
func ServeLeader(ctx context.Context, nc net.Conn, e engine.Engine) {
	worklink.Serve(ctx, nc, new(rpc.Mux), &collector{engine: e})
}

// A collector is the feed of one partition, as a worklink.Worker.
type collector struct {
	engine  engine.Engine
	control *rpc.Conn
	feed    *feed // nil until it has a session
	running sync.WaitGroup
}

// Start implements worklink.Worker.
func (c *collector) Start(ctx context.Context, control *rpc.Conn, end func()) error {
	o, err := getOrder.Call(ctx, control, struct{}{})
	if err != nil {
		return err
	}
	topics, err := o.Topics.Table()
	if err != nil {
		return err
	}
	f := &feed{now: time.Now, waiting: map[name]arrived{}}
	f.consumer = consumer.New(consumer.Config{Engine: partition.View(c.engine, o.Layout, o.Partition), Deliver: f.deliver})
	if err := f.subscribe(ctx, o.Org, topics); err != nil {
		return err
	}
	c.control, c.feed = control, f
	c.running.Go(func() { background.Every(ctx, writeEvery, func() { c.send(context.WithoutCancel(ctx)) }) })
	c.running.Go(func() {
		f.consumer.AwaitLoss(ctx)
		end()
	})
	return nil
}

// Finish implements worklink.Worker.
func (c *collector) Finish(ctx context.Context, _ bool) {
	if c.feed == nil {
		return
	}
	c.running.Wait()
	void := c.feed.isVoid()
	_ = c.feed.unsubscribe(ctx) // otherwise the next collector takes the session over
	if !void {
		c.send(ctx)
	}
}

func (c *collector) send(ctx context.Context) {
	all, skipped := c.feed.take()
	d := digest{Skipped: skipped + c.feed.consumer.TakeSkipped()}
	for n, e := range all {
		d.Events = append(d.Events, collected{n.typ, n.device, n.event, e.format, e.payload, time.Since(e.at)})
	}
	if len(d.Events)+d.Skipped > 0 {
		_, _ = sendEvents.Call(ctx, c.control, d) // a broken link loses them, as a crash does
	}
}
