package history

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Watcher is told what happens to the readings that Config.Observe sees.
type Watcher interface {
	// Stored follows each successful Observe. After an error the readings may be seen again.
	Stored(org auth.OrgID, err error)
	// Deleting wraps the deletion of a channel or, without one, of a source. It must call remove.
	Deleting(ctx context.Context, org auth.OrgID, name tsdb.Name, remove func() error) error
	// Reconfigured runs in the transaction that turns history on or off, or changes its topics.
	Reconfigured(ctx context.Context, tx *store.Tx, org auth.OrgID) error
}

// noWatcher stands in until a Watcher is set.
type noWatcher struct{}

func (noWatcher) Stored(auth.OrgID, error) {}

func (noWatcher) Deleting(_ context.Context, _ auth.OrgID, _ tsdb.Name, remove func() error) error {
	return remove()
}

func (noWatcher) Reconfigured(context.Context, *store.Tx, auth.OrgID) error { return nil }

// SetWatcher sets the one Watcher. Call it before Start.
func (s *Service) SetWatcher(w Watcher) { s.watcher = w }

// OnReadings sets the one function that is called after readings were recorded or imported, or may
// have been. It must be quick, and must not keep the slice.
func (s *Service) OnReadings(fn func(auth.OrgID, []tsdb.Reading)) { s.onReadings.Store(&fn) }

func (s *Service) announce(org auth.OrgID, readings []tsdb.Reading) {
	if fn := s.onReadings.Load(); fn != nil {
		(*fn)(org, readings)
	}
}

// Progress says how far an organisation's recorder has come. Its times are Unix milliseconds.
type Progress struct {
	Since   int64 // from then on it has missed no event
	Through int64 // it has recorded all events that arrived earlier
}

// A tracker publishes a recorder's Progress. It has a lock of its own, because Observe asks
// for it while the recorder may be being stopped.
type tracker struct {
	polled atomic.Bool

	mu       sync.Mutex // guards the fields below
	progress Progress
	wake     func()
}

// listening notes that the recorder gets every event from now on, but may have missed earlier ones.
func (r *recorder) listening() {
	if !r.settings.Enabled {
		return
	}
	r.tracker.mu.Lock()
	defer r.tracker.mu.Unlock()
	r.tracker.progress.Since, r.tracker.wake = time.Now().UnixMilli(), r.consumer.Wake
	r.s.trackers.Store(r.org, &r.tracker)
}

// recorded notes that all events are recorded that arrived before through.
func (r *recorder) recorded(through int64) {
	r.tracker.mu.Lock()
	defer r.tracker.mu.Unlock()
	r.tracker.progress.Through = through
}

// recordedBatch advances the progress while the queue never runs empty.
func (r *recorder) recordedBatch(readings []tsdb.Reading) {
	earliest := readings[0].Arrived
	for i := range readings {
		earliest = min(earliest, readings[i].Arrived)
	}
	r.recorded(earliest)
}

// caughtUp advances the progress after a step that began at started and left nothing waiting.
func (r *recorder) caughtUp(ctx context.Context, started int64, readQueue bool) {
	if readQueue {
		r.recorded(started)
		return
	}
	if !r.tracker.polled.Swap(false) {
		return
	}
	// An empty read is not enough: while the broker's disk stalls, events wait before the queue.
	lag, err := r.consumer.Lag(ctx)
	if err != nil {
		return
	}
	if lag.Refusing != nil {
		r.listening()
	} else if lag.Queued == 0 {
		r.recorded(started)
	}
}

// Progress returns how far the recorder of an organisation has come, unless there is none.
func (s *Service) Progress(org auth.OrgID) (p Progress, running bool) {
	found, running := s.trackers.Load(org)
	if !running {
		return Progress{}, false
	}
	t := found.(*tracker)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.progress, true
}

// Poll has an idle recorder look at its queue, so that its Progress advances. It does not wait.
func (s *Service) Poll(org auth.OrgID) {
	if found, running := s.trackers.Load(org); running {
		t := found.(*tracker)
		t.polled.Store(true)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.wake()
	}
}

// SettingsOf is Settings for other services. It checks no permission.
func (s *Service) SettingsOf(ctx context.Context, org auth.OrgID) (Settings, error) {
	all, err := s.readSettings(store.ForOrg(ctx, string(org)), org)
	return all[org], err
}

// Covers reports whether a source is recorded while history is on.
func (s Settings) Covers(source string) bool {
	if s.Table.IsDevice(source) {
		return !isFormerName(source)
	}
	name, err := topic.ParseName(source)
	if err != nil {
		return false
	}
	if _, mapped := s.Table.Match(name); mapped {
		return false
	}
	s.Enabled = true
	return matchesAny(parseFilters(s.topicFilters()), name)
}

// parseFilters reads filters that were checked when they were stored.
func parseFilters(texts []string) []topic.Filter {
	var filters []topic.Filter
	for _, text := range texts {
		filter, err := topic.ParseFilter(text)
		if err == nil {
			filters = append(filters, filter)
		}
	}
	return filters
}

func matchesAny(filters []topic.Filter, name topic.Name) bool {
	return slices.ContainsFunc(filters, func(f topic.Filter) bool { return f.Match(name) })
}
