package twin

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// This file runs a feed on the leader of a partition. It reads the events, computes the states and
// publishes the notices there. Control gets one read and one write for each device of a lot (a batch of events).

const (
	leaderPause  = 200 * time.Millisecond // after a lot that was not full
	maxLeaderLot = 1 << 20                // bytes of events, unless they are fewer than atOnce
	finishTime   = time.Second            // for the last lot of a feed that stops
)

const (
	getCursor worklink.Method[bool, cursor]      = "twin.cursor"
	loadLot   worklink.Method[lotQuery, lotRows] = "twin.load"
	commitLot worklink.Method[lotChange, bool]   = "twin.commit"

	// Control calls these. A feed in its own process shares its compiled models.
	useModels  worklink.Method[*configuration, struct{}]    = "twin.models"
	useSources worklink.Method[map[string]source, struct{}] = "twin.use"
)

// A lotQuery names the devices of a lot, and says when its first event was received.
type lotQuery struct {
	Devices [][2]string
	Since   int64
}

// lotRows are the rows of control's database that a lot needs.
type lotRows struct {
	Position engine.Offset
	Devices  []deviceRow
	Reused   map[string]int64
}

// NewWorker returns a worker that computes states on the leader of a partition. The Service needs only Engine and Log.
func (s *Service) NewWorker() worklink.Worker {
	steps, cancel := context.WithCancel(context.Background())
	return &leaderFeed{feed: feed{s: s}, steps: steps, cancel: cancel}
}

// A leaderFeed is a feed that compiles its own models, and applies its events with QoS 0 before it ends.
type leaderFeed struct {
	feed
	steps  context.Context // outlasts the work by up to finishTime
	cancel context.CancelFunc
	mu     sync.Mutex // keeps useSources and Finish from running concurrently
}

// Handle implements worklink.Worker.
func (f *leaderFeed) Handle(mux *worklink.Mux) { useSources.Handle(mux, f.useSources) }

func (f *leaderFeed) useSources(_ context.Context, sources map[string]source) (struct{}, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.steps.Err() != nil {
		return struct{}{}, engine.ErrLost
	}
	return f.use(f.steps, &configuration{topics: mapping.Watson, models: f.s.compile(f.org, sources)})
}

// Finish implements worklink.Worker.
func (f *leaderFeed) Finish(ctx context.Context, _ bool) {
	late := time.AfterFunc(finishTime, f.cancel)
	defer late.Stop()
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.cancel()
	if f.consumer == nil {
		return
	}
	f.consumer.Stop()
	// Events with QoS 0 exist only in this buffer. If the session is lost, Consume fails only after it has handled them.
	for before := math.MaxInt; f.models != nil; {
		left, _ := f.consumer.Buffered()
		if left == 0 || left >= before {
			break
		}
		before = left
		_, _ = f.consumer.Consume(f.steps, f.handle)
	}
	_ = f.consumer.Close(ctx) // it may be lost already
	if left, _ := f.consumer.Buffered(); left > 0 {
		f.s.Log.Warn("events with QoS 0 did not change device states, because their worker stopped", "org", string(f.org), "events", left)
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
