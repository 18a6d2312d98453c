package twin

import (
	"context"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// This file runs a feed on the leader of a partition. It reads the events, computes the states and
// publishes the notices there. Control gets one read and one write for each device of a lot.

const (
	leaderPause  = 200 * time.Millisecond // after a lot that was not full
	maxLeaderLot = 1 << 20                // bytes of events, unless they are fewer than atOnce
	finishTime   = time.Second            // for the last lot of a feed that stops
)

const (
	getCursor  rpc.Method[bool, cursor]                = "twin.cursor"
	loadLot    rpc.Method[lotQuery, lotRows]           = "twin.load"
	commitLot  rpc.Method[lotChange, bool]             = "twin.commit"
	useSources rpc.Method[map[string]source, struct{}] = "twin.use" // control calls this one
)

// A lotQuery names the devices of a lot, and says when its first event was received.
type lotQuery struct {
	Devices [][2]string
	Since   int64
}

// lotRows are what control's database has for a lot.
type lotRows struct {
	Position engine.Offset
	Devices  []deviceRow
	Reused   map[string]int64
}

// ServeLeader runs the feed that control asks for on nc, until the link, its session or ctx ends.
// The Service needs only Engine and Log.
func (s *Service) ServeLeader(ctx context.Context, nc net.Conn) {
	steps, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	h := &hosted{feed: &feed{s: s}, steps: steps, cancel: cancel}
	mux := new(rpc.Mux)
	useSources.Handle(mux, h.use)
	worklink.Serve(ctx, nc, mux, h)
}

// hosted is a feed as a worklink.Worker.
type hosted struct {
	steps    context.Context // outlasts the work by up to finishTime
	cancel   context.CancelFunc
	watching sync.WaitGroup

	mu   sync.Mutex // lets one method at a time start or stop the feed
	feed *feed
	open bool
}

// Start implements worklink.Worker.
func (h *hosted) Start(ctx context.Context, control *rpc.Conn, end func()) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.feed.control = control
	if err := h.feed.open(ctx, func(restart bool) (cursor, error) { return getCursor.Call(ctx, control, restart) }); err != nil {
		return err
	}
	h.open = true
	h.watching.Go(func() {
		h.feed.consumer.AwaitLoss(ctx)
		end()
	})
	return nil
}

func (h *hosted) use(_ context.Context, sources map[string]source) (struct{}, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.open {
		return struct{}{}, engine.ErrLost
	}
	return struct{}{}, h.feed.use(h.steps, &configuration{topics: mapping.Watson, models: h.feed.s.compile(h.feed.org, sources)})
}

// Finish implements worklink.Worker.
func (h *hosted) Finish(ctx context.Context, _ bool) {
	late := time.AfterFunc(finishTime, h.cancel)
	defer late.Stop()
	h.watching.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.open {
		return
	}
	h.open = false
	f := h.feed
	f.stop()
	// Events with QoS 0 are only here. A lost session fails Consume only after it has handled those.
	for before := math.MaxInt; f.models != nil; {
		left, _ := f.consumer.Buffered()
		if left == 0 || left >= before {
			break
		}
		before = left
		_, _ = f.consumer.Consume(h.steps, f.handle)
	}
	_ = f.consumer.Close(ctx) // it may be lost already
	if left, _ := f.consumer.Buffered(); left > 0 {
		f.s.Log.Warn("events with QoS 0 did not change device states, because their worker stopped", "org", string(f.org), "events", left)
	}
}

// applyOnLeader is apply with control's database.
func (f *feed) applyOnLeader(ctx context.Context, events []arrived) (int, error) {
	for {
		l, position, err := f.loadFromControl(ctx, events)
		if err != nil {
			return 0, err
		}
		n := f.compute(l, events, position)
		c, err := l.change(position, events[n-1].offset)
		if err != nil {
			return 0, err
		}
		if c.isEmpty() {
			return n, f.tell(ctx, l.told)
		}
		committed, err := commitLot.Call(ctx, f.control, c)
		if err != nil {
			return 0, err
		}
		if committed {
			return n, f.tell(ctx, l.told)
		}
	}
}

func (f *feed) loadFromControl(ctx context.Context, events []arrived) (*lot, engine.Offset, error) {
	l := newLot()
	for _, e := range events {
		if f.models[e.typ] != nil {
			l.devices[[2]string{e.typ, e.device}] = nil
		}
	}
	rows, err := loadLot.Call(ctx, f.control, lotQuery{slices.Collect(maps.Keys(l.devices)), events[0].received})
	if err != nil {
		return nil, 0, err
	}
	l.reused = rows.Reused
	for _, d := range rows.Devices {
		if err := l.addDevice(f.models[d.Type], d); err != nil {
			return nil, 0, err
		}
	}
	return l, rows.Position, nil
}
