package alarm

import (
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// load reads the rules. Those that are running unchanged keep their watches.
func (s *Service) load(ctx context.Context, b *board) error {
	rules, err := s.rules(ctx, b.org)
	if err != nil {
		return err
	}
	var pending map[pendingKey]int64
	if b.rules == nil {
		if b.settings, err = s.History.SettingsOf(ctx, b.org); err != nil {
			return err
		}
		if pending, err = s.readCheckpoint(ctx, b); err != nil {
			return err
		}
		s.followRecorder(b)
	}
	old := b.rules
	b.rules, b.loaded = map[string][]*running{}, true
	var fresh []*running
	for _, rule := range rules {
		i := slices.IndexFunc(old[rule.Channel], func(r *running) bool { return r.Name == rule.Name && r.version().Equal(rule.version()) })
		r := &running{Rule: rule, watches: map[string]*watch{}}
		if i >= 0 {
			r = old[rule.Channel][i]
		} else {
			fresh = append(fresh, r)
		}
		b.rules[r.Channel] = append(b.rules[r.Channel], r)
	}
	if len(fresh) == 0 {
		return nil
	}
	names, err := s.History.Store.Names(ctx, b.org, "")
	if err != nil {
		return err
	}
	sources := map[string][]string{} // by channel
	for _, name := range names {
		if b.rules[name.Channel] != nil {
			sources[name.Channel] = append(sources[name.Channel], name.Source)
		}
	}
	l := s.newLoader(b, pending)
	for _, r := range fresh {
		if err := l.start(ctx, r, sources[r.Channel]); err != nil {
			return err
		}
	}
	return s.apply(ctx, b.org, l.changes)
}

// A loader builds watches from what is stored, and collects the changes that follow.
type loader struct {
	s        *Service
	b        *board
	now      int64
	pending  map[pendingKey]int64
	inFlight map[tsdb.Name][]tsdb.Reading
	latest   map[tsdb.Name]latest // a cache, for rules on the same channel
	changes  []change
}

func (s *Service) newLoader(b *board, pending map[pendingKey]int64) *loader {
	l := &loader{s: s, b: b, now: s.now().UnixMilli(), pending: pending, latest: map[tsdb.Name]latest{}}
	l.inFlight = map[tsdb.Name][]tsdb.Reading{}
	for series := range b.watched(b.inFlight) {
		l.inFlight[series[0].Name] = slices.Clone(series)
	}
	return l
}

// A storedState sums up the stored alarms of one rule and source.
type storedState struct {
	source  string
	cleared int64 // 0 if one is firing
	heard   int64 // in microseconds, at the last transition
}

// start builds the watches of a rule. sources are those that have its channel.
func (l *loader) start(ctx context.Context, r *running, sources []string) error {
	var states []storedState
	err := l.s.DB.View(ctx, func(tx *store.Tx) (err error) {
		if r.members, err = groupMembers(ctx, tx, l.b.org, r.Group); err != nil {
			return err
		}
		const q = `SELECT source, MIN(cleared_at), MAX(reading_at) FROM alarm WHERE org = $1 AND rule = $2 GROUP BY source`
		states, err = store.Collect(ctx, tx, func(x *storedState) []any { return []any{&x.source, &x.cleared, &x.heard} }, q, l.b.org, r.Name)
		return err
	})
	if err != nil {
		return err
	}
	bySource := map[string]storedState{}
	sources = slices.Clone(sources)
	for _, x := range states {
		bySource[x.source] = x
		sources = append(sources, x.source)
	}
	for name := range l.inFlight {
		if name.Channel == r.Channel {
			sources = append(sources, name.Source)
		}
	}
	if r.Source != "" {
		sources = append(sources, r.Source)
	}
	slices.Sort(sources)
	for _, source := range slices.Compact(sources) {
		if err := l.restore(ctx, r, source, bySource[source]); err != nil {
			return err
		}
	}
	return nil
}

// restore builds the watch of a rule for one source, and has it judge the current value.
func (l *loader) restore(ctx context.Context, r *running, source string, stored storedState) error {
	firing := stored.source != "" && stored.cleared == 0
	w := l.b.watchOf(r, source)
	if w == nil {
		if firing {
			l.changes = append(l.changes, change{rule: r, source: source, reason: reasonNotCovered})
		}
		return nil
	}
	name := tsdb.Name{Source: source, Channel: r.Channel}
	last, err := l.readLatest(ctx, name)
	if err != nil {
		return err
	}
	w.firing = firing
	if heard := stored.heard / 1000; heard <= l.now {
		w.judged, w.heard = heard, heard
	}
	switch inFlight := l.inFlight[name]; {
	case inFlight != nil && !last.is(inFlight[len(inFlight)-1]):
		w.timeline = last.timeline()
		l.changes = l.b.observe(l.changes, r, source, inFlight)
	case last.Arrived != 0:
		l.judgeLatest(r, w, last)
	case r.Source != "" && !r.Retired:
		w.heard = max(w.heard, r.version().UnixMilli()) // it can be silent before its first reading
	case r.Silent != 0 && !firing:
		delete(r.watches, source) // its channel was imported or deleted
	}
	if since, ok := l.pending[r.pendingKey(source)]; ok {
		w.checkpointed = true
		if w.pendingSince != 0 {
			w.pendingSince = min(w.pendingSince, since)
			w.pendingFor = max(w.pendingFor, w.heard-since-l.b.coverage.unheard(since, w.heard))
		} else {
			l.b.unsaved = true
		}
	}
	return nil
}

func (l *loader) judgeLatest(r *running, w *watch, last latest) {
	var all []transition
	switch {
	case r.Silent != 0:
		w.heard = max(w.heard, last.Arrived)
		if w.firing && l.now-w.heard < r.Silent.Milliseconds() { // the rule has been edited
			w.last = last.Reading
			all = append(all, w.set(false))
		}
	case last.current:
		all = w.observe(&r.Rule, []tsdb.Reading{last.Reading}, &l.b.coverage)
	default:
		w.heard = max(w.heard, last.Arrived)
		w.timeline = last.timeline()
	}
	for _, t := range all {
		c := change{rule: r, source: last.Source, transition: t}
		if !t.firing && r.Changed.UnixMilli() >= last.Arrived {
			c.reason = reasonEdited
		}
		l.changes = append(l.changes, c)
	}
}

// latest is the reading that arrived last in an event of a channel. Without one, Arrived is 0.
type latest struct {
	tsdb.Reading
	current bool  // it was no late upload
	newest  int64 // the time of the channel's newest reading
}

// is reports whether x is a reading of an event that was judged.
func (x latest) is(judged tsdb.Reading) bool {
	return x.Arrived == judged.Arrived && x.Value == judged.Value && x.Text == judged.Text
}

// timeline returns the timeline that follows the reading, without judging it.
func (x latest) timeline() timeline {
	if x.current || x.Arrived == 0 {
		return timeline{time: x.Time, arrived: x.Arrived, untimed: x.Arrival}
	}
	t := timeline{time: min(x.newest, x.Arrived), arrived: x.Arrived}
	t.hold([]tsdb.Reading{x.Reading}) // its clock may have been set back
	return t
}

var errFound = errors.New("found")

func (l *loader) readLatest(ctx context.Context, name tsdb.Name) (latest, error) {
	x, cached := l.latest[name]
	if cached {
		return x, nil
	}
	_, err := l.s.History.Store.Read(ctx, l.b.org, name, func(v tsdb.View) (err error) {
		var ok bool
		if x.Reading, ok, err = v.Live(); err != nil || !ok {
			return err
		}
		x.Name, x.Arrived, x.newest = name, min(x.Arrived, l.now), x.Time
		x.current, err = x.inspect(v)
		if err != nil && errs.CodeOf(err) != errs.Unavailable && ctx.Err() == nil {
			l.s.Log.Warn("alarms wait for the next reading of a channel that cannot be read", "org", l.b.org, "err", err)
			return nil
		}
		return err
	})
	l.latest[name] = x
	return x, err
}

// inspect sets newest, and reports whether x was current. It was not if another reading was
// taken between x and x's arrival. Those with later times are imported, or from a clock that was ahead.
func (x *latest) inspect(v tsdb.View) (current bool, err error) {
	newest, ok, err := v.Last()
	if err != nil {
		return false, err
	}
	if !ok || newest.Time <= x.Time || x.Arrival {
		return true, nil
	}
	x.newest = newest.Time
	if x.Time >= x.Arrived-clockSlack && x.newest > x.Arrived {
		return true, nil
	}
	current = true
	err = v.Readings(x.Time+1, x.Arrived+1, func(points []tsdb.Point) error {
		if len(points) == 0 {
			return nil
		}
		current = false
		return errFound
	})
	if !current {
		return false, nil
	}
	return err == nil, err
}
