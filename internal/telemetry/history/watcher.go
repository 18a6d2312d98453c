package history

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Watcher is notified about the readings that Config.Observe sees.
type Watcher interface {
	// Stored follows each successful Observe. After an error the readings may be seen again.
	// It is called once more, with the error, if buffered readings cannot be committed.
	Stored(org auth.OrgID, err error)
	// Imported is called after readings that did not come from events are stored.
	Imported(ctx context.Context, org auth.OrgID, readings []tsdb.Reading)
	// Computed is called before the values of formulas for late readings are stored. Values with Arrived go to Config.Observe next.
	Computed(ctx context.Context, org auth.OrgID, values []tsdb.Reading) error
	// Deleting wraps the deletion of a channel or, without one, of a source. It must call remove.
	Deleting(ctx context.Context, org auth.OrgID, name tsdb.Name, remove func() error) error
	// Uncomputed is called after the formula of a type's channel is removed.
	Uncomputed(ctx context.Context, org auth.OrgID, typ, channel string) error
	// Reconfigured runs in the transaction that turns history on or off, or changes its topics.
	Reconfigured(ctx context.Context, tx *store.Tx, org auth.OrgID) error
}

// noWatcher stands in until a Watcher is set.
type noWatcher struct{}

func (noWatcher) Stored(auth.OrgID, error) {}

func (noWatcher) Imported(context.Context, auth.OrgID, []tsdb.Reading) {}

func (noWatcher) Computed(context.Context, auth.OrgID, []tsdb.Reading) error { return nil }

func (noWatcher) Deleting(_ context.Context, _ auth.OrgID, _ tsdb.Name, remove func() error) error {
	return remove()
}

func (noWatcher) Uncomputed(context.Context, auth.OrgID, string, string) error { return nil }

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

// A tracker publishes the Progress of one partition.
type tracker struct {
	polled         atomic.Bool
	since, through atomic.Int64
}

func (t *tracker) progress() Progress {
	through := t.through.Load() // first, so that it never passes a gap that Since does not show
	return Progress{Since: t.since.Load(), Through: through}
}

// listening notes that the intake gets every event from now on, but may have missed earlier ones.
func (in *intake) listening() { in.tracker.since.Store(time.Now().UnixMilli()) }

// recorded notes that all events that arrived before through are recorded.
func (in *intake) recorded(through int64) { in.tracker.through.Store(through) }

// recordedBatch advances the progress while the queue never runs empty.
func (in *intake) recordedBatch(readings []tsdb.Reading) {
	earliest := readings[0].Arrived
	for i := range readings {
		earliest = min(earliest, readings[i].Arrived)
	}
	in.recorded(earliest)
}

// caughtUp advances the progress after a step that began at started and left nothing waiting.
func (in *intake) caughtUp(ctx context.Context, started int64, readQueue bool) {
	if readQueue {
		in.recorded(started - engine.PacedDelay.Milliseconds()) // later events may not have reached the queue yet
		return
	}
	if !in.tracker.polled.Swap(false) {
		return
	}
	// An empty read is not enough: while the broker's disk stalls, events wait before the queue.
	lag, err := in.consumer.Lag(ctx)
	if err != nil {
		return
	}
	if lag.Refusing != nil {
		in.listening()
	} else if lag.Queued == 0 {
		in.recorded(started)
	}
}

// Progress returns how far the recorder of an organisation has come in all partitions, unless there is none.
func (s *Service) Progress(org auth.OrgID) (whole Progress, running bool) {
	found, running := s.tracked.Load(org)
	if !running {
		return Progress{}, false
	}
	whole.Through = math.MaxInt64
	add := func(p Progress) {
		whole = Progress{Since: max(whole.Since, p.Since), Through: min(whole.Through, p.Through)}
	}
	r := found.(*recorder)
	for _, in := range r.local {
		add(in.tracker.progress())
	}
	for _, d := range r.remote {
		add(d.tracker.progress())
	}
	return whole, whole.Since != 0
}

// PollAll returns the Progress.Through of every organisation that is being recorded, and polls each for the next call.
func (s *Service) PollAll() map[auth.OrgID]int64 {
	all := map[auth.OrgID]int64{}
	for key := range s.tracked.Range {
		org := key.(auth.OrgID)
		progress, _ := s.Progress(org) // one that has not begun stays at 0
		all[org] = progress.Through
		s.Poll(org)
	}
	return all
}

// Poll makes an idle recorder check its queues, so that its Progress advances. It does not wait.
func (s *Service) Poll(org auth.OrgID) {
	if found, running := s.tracked.Load(org); running {
		for _, in := range found.(*recorder).local { // workers poll by themselves
			in.poll()
		}
	}
}

func (in *intake) poll() {
	in.tracker.polled.Store(true)
	in.consumer.Wake()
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
	if _, mapped := s.Table.Match(name); mapped || s.Table.IsStandard(name) {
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

// AssumedSettings is SettingsOf with the assumptions of a dry run. See store.Assuming.
func (s *Service) AssumedSettings(ctx context.Context, org auth.OrgID) (Settings, error) {
	ctx = store.ForOrg(ctx, string(org))
	all, err := store.Read(ctx, store.Assuming(s.DB), func(tx *store.Tx) (map[auth.OrgID]Settings, error) { return settingsIn(ctx, tx, org) })
	return all[org], iam.Outage.Wrap(err)
}
