package partition

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	// watchPoll is how often a watcher asks for the layout, which also renews the lease. During a change, it is pausePoll.
	watchPoll = layoutLease / 2
	// growthPoll is how often control checks for the nodes' reports, and how often a waiting session checks for the end of the pause.
	growthPoll = layoutLease / 4
	// updateWorkers is how many sessions of an organisation adopt a layout at a time. They share commits.
	updateWorkers = 128
)

// A watcher brings an organisation's sessions in this process to each new layout, even if their clients are silent.
type watcher struct {
	engine *Engine
	org    auth.OrgID
	paused atomic.Bool // the layout is growing, and was paused at the last poll; written with mu held

	mu       sync.Mutex // guards the fields below
	sessions map[*session]struct{}
	oldest   engine.Layout      // no session has an older one, except those that are being updated
	stop     context.CancelFunc // ends run, which goes on while there are sessions
}

func (e *Engine) watcherOf(org auth.OrgID) *watcher {
	found, ok := e.watchers.Load(org)
	if !ok {
		found, _ = e.watchers.LoadOrStore(org, &watcher{engine: e, org: org, sessions: map[*session]struct{}{}})
	}
	return found.(*watcher)
}

// add takes a session that its holder does not use yet.
func (w *watcher) add(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.over.Load() || !s.canGrow() {
		return
	}
	if len(w.sessions) == 0 {
		ctx, stop := context.WithCancel(context.Background())
		w.stop, w.oldest = stop, s.layout
		go w.run(ctx)
	}
	w.sessions[s] = struct{}{}
	if isNewer(w.oldest, s.layout) {
		w.oldest = s.layout
	}
}

func (w *watcher) remove(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.sessions, s)
	if len(w.sessions) == 0 && w.stop != nil {
		w.stop()
		w.paused.Store(false)
	}
}

func (w *watcher) run(ctx context.Context) {
	var updates sync.WaitGroup
	defer updates.Wait()
	var updating atomic.Int32
	interval := watchPoll
	for sleep.For(ctx, interval) {
		layout, err := w.engine.fetchLayout(ctx, w.org)
		if err != nil && !layout.Paused {
			continue
		}
		interval = watchPoll
		if layout.Paused || layout.Next > 0 {
			interval = pausePoll
		}
		if w.note(ctx, layout) {
			updating.Add(1)
			updates.Go(func() {
				defer updating.Add(-1)
				w.updateAll(ctx, layout)
			})
		}
		if layout.Next > 0 && updating.Load() > 0 {
			report := engine.PartChange{ID: engine.SessionID{Owner: auth.Principal{Org: w.org}}, Preparing: true}
			_ = w.engine.ChangePart(ctx, report) // the next poll repeats it
		}
	}
}

// note records the result of a poll, and reports whether sessions have yet to adopt that layout.
func (w *watcher) note(ctx context.Context, layout engine.Layout) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil {
		return false // another run may have begun
	}
	w.paused.Store(layout.Paused && layout.Grown())
	if layout.Paused || !isNewer(layout, w.oldest) {
		return false
	}
	w.oldest = layout
	return true
}

// updateAll makes all sessions adopt a layout.
func (w *watcher) updateAll(ctx context.Context, layout engine.Layout) {
	w.mu.Lock()
	todo := make(chan *session, len(w.sessions))
	for s := range w.sessions {
		todo <- s
	}
	w.mu.Unlock()
	close(todo)
	var workers sync.WaitGroup
	for range min(len(todo), updateWorkers) {
		workers.Go(func() {
			for s := range todo {
				if ctx.Err() != nil || s.lock(ctx) != nil {
					return
				}
				_ = s.adopt(ctx, layout) // its sink is told
				s.unlock()
			}
		})
	}
	workers.Wait()
}
