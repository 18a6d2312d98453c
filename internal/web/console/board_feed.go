package console

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// The pace of a boardFeed.
const (
	boardGather   = 100 * time.Millisecond // the wait after a change, to collect changes that come with it
	boardEvery    = 2 * time.Second        // from one read to the next, at least
	boardIdle     = time.Minute            // and at most, which keeps ages and sliding ranges true
	boardBackoff  = 5                      // the time between reads is this multiple of their duration
	maxBoardPause = 30 * time.Second
	boardReadTime = time.Minute
)

// A boardKey is equal for viewers who get the same markup.
type boardKey struct {
	org               auth.OrgID
	rights            string
	source, period    string
	dashboard, device string
	version           int64
	editable          bool
}

// A boardUpdate is the result of one read.
type boardUpdate struct {
	event    []byte // for the stream
	withPast bool
	shape    string        // latest values fit only a past of the same shape
	step     time.Duration // of its plots; 0: the period is fixed
}

// A boardViewer is one open page.
type boardViewer struct {
	// read reads the board with this viewer's credentials. It returns errViewerChanged if those do not fit the feed any more.
	read func(ctx context.Context, w *dashboard.Watch, withPast bool) (*boardUpdate, error)
	wake chan struct{}

	// Guarded by the feed's mutex.
	firstRead    int          // earlier reads are older than what its page shows
	past, latest *boardUpdate // what it was sent last
	unfit        bool
}

var errViewerChanged = errors.New("the viewer's rights or dashboard have changed")

// A boardFeed reads a board when it may have changed, once for all viewers with the same key.
// It keeps only the newest results, so a slow viewer skips some and holds up nobody.
type boardFeed struct {
	watch  *dashboard.Watch
	report func(error)
	stop   func()

	// Used by run alone.
	pastAt   time.Time
	pastCost time.Duration
	pastLags bool // something has changed since pastAt

	mu           sync.Mutex // guards the fields below; run alone writes the updates
	viewers      map[*boardViewer]bool
	begun, done  int          // numbers of reads
	past, latest *boardUpdate // latest is nil unless it is the newer
	failed       bool
}

// boardFeeds are the feeds that have viewers. The zero value has none.
type boardFeeds struct {
	mu    sync.Mutex // guards byKey
	byKey map[boardKey]*boardFeed
}

// join adds a viewer to the feed for a key. The first viewer starts it, and the last to leave waits for its end.
func (all *boardFeeds) join(key boardKey, v *boardViewer, newFeed func() *boardFeed) (f *boardFeed, leave func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey == nil {
		all.byKey = map[boardKey]*boardFeed{}
	}
	f, running := all.byKey[key]
	if !running {
		f = newFeed()
		f.viewers = map[*boardViewer]bool{}
		all.byKey[key] = f
	}
	f.add(v)
	if !running {
		f.start()
	}
	return f, func() {
		if all.remove(key, f, v) {
			f.stop()
		}
	}
}

func (all *boardFeeds) remove(key boardKey, f *boardFeed, v *boardViewer) (wasLast bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.viewers, v)
	if len(f.viewers) > 0 {
		return false
	}
	delete(all.byKey, key)
	return true
}

func (f *boardFeed) add(v *boardViewer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.viewers[v] = true
	v.firstRead = f.begun
	if f.watch.Pending() != 0 {
		v.firstRead++
	}
	v.signal()
}

func (v *boardViewer) signal() {
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

var staleEvent = []byte("event: stale\ndata:\n\n")

// unsent returns the events that a viewer has not received yet, unless the viewer must leave the feed.
func (f *boardFeed) unsent(v *boardViewer) (events [][]byte, fits bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case v.unfit:
		return nil, false
	case f.failed:
		return [][]byte{staleEvent}, true
	case f.done < v.firstRead:
		return nil, true
	}
	if f.past != v.past {
		events = append(events, f.past.event)
	}
	if f.latest != nil && f.latest != v.latest {
		events = append(events, f.latest.event)
	}
	v.past, v.latest = f.past, f.latest
	return events, true
}

func (f *boardFeed) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	f.stop = func() {
		cancel()
		running.Wait()
		f.watch.Close()
	}
	running.Go(func() { f.run(ctx) })
}

func (f *boardFeed) run(ctx context.Context) {
	for {
		began := time.Now()
		planned := f.update(ctx)
		cost := time.Since(began)
		pause := min(max(boardEvery, boardBackoff*cost)-cost, maxBoardPause)
		if planned {
			pause = min(pause, boardEvery) // pastDue spaces those reads, and the latest values need not wait for that
		}
		if !sleep.For(ctx, pause-boardGather) || !f.await(ctx) || !sleep.For(ctx, boardGather) {
			return
		}
	}
}

// await waits for a change, or until the past is due. It reports false when ctx has ended.
func (f *boardFeed) await(ctx context.Context) bool {
	if f.failed {
		return true
	}
	due := time.NewTimer(time.Until(f.pastDue()))
	defer due.Stop()
	for f.watch.Pending() == 0 {
		select {
		case <-ctx.Done():
			return false
		case <-due.C:
			return true
		case <-f.watch.C:
		}
	}
	return true
}

// pastDue returns when the past is to be read again: once a plot has gained a step, or else after boardIdle.
func (f *boardFeed) pastDue() time.Time {
	every := boardIdle
	if f.pastLags && f.past.step > 0 {
		every = min(f.past.step, boardIdle)
	}
	return f.pastAt.Add(max(every, boardBackoff*f.pastCost))
}

// update reads the board and wakes the viewers. It reports whether it read the past, either for the first time or as pastDue had planned.
func (f *boardFeed) update(ctx context.Context) (planned bool) {
	f.mu.Lock()
	f.begun++
	changes := f.watch.Take()
	f.mu.Unlock()

	began := time.Now()
	f.pastLags = f.pastLags || changes != 0
	planned = f.past == nil || !began.Before(f.pastDue())
	u, err := f.read(ctx, planned || f.failed || changes&dashboard.NewSettings != 0)
	if err == nil && !u.withPast && u.shape != f.past.shape {
		u, err = f.read(ctx, true)
	}
	if err != nil && !f.failed && ctx.Err() == nil && !errors.Is(err, errViewerChanged) {
		f.report(err)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.done, f.failed, f.latest = f.begun, err != nil, u
	if err == nil && u.withPast {
		f.past, f.latest = u, nil
		f.pastAt, f.pastCost, f.pastLags = began, time.Since(began), false
	}
	for v := range f.viewers {
		v.signal()
	}
	return planned && err == nil
}

// read reads the board as any viewer who still fits the feed.
func (f *boardFeed) read(ctx context.Context, withPast bool) (u *boardUpdate, err error) {
	defer func() { // as net/http does for a page: a fault in one panel must not end the server
		if fault := recover(); fault != nil {
			u, err = nil, fmt.Errorf("panic: %v\n%s", fault, debug.Stack())
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, boardReadTime)
	defer cancel()
	for v := f.anyViewer(); v != nil; v = f.anyViewer() {
		u, err := v.read(ctx, f.watch, withPast)
		if !errors.Is(err, errViewerChanged) {
			return u, err
		}
		f.mu.Lock()
		v.unfit = true
		f.mu.Unlock()
		v.signal()
	}
	return nil, errViewerChanged
}

func (f *boardFeed) anyViewer() *boardViewer {
	f.mu.Lock()
	defer f.mu.Unlock()
	for v := range f.viewers {
		if !v.unfit {
			return v
		}
	}
	return nil
}
