package alarm

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// load reads the rules. Those that are running unchanged keep their watches.
func (s *Service) load(ctx context.Context, b *board) error {
	rules, err := s.rules(ctx, b.org)
	if err != nil {
		return err
	}
	if b.cleanups, err = s.readCleanups(ctx, b.org); err != nil {
		return err
	}
	b.storming, b.hasLate = true, true
	b.dispatcher.version.Add(1)
	if b.rules == nil {
		if b.settings, err = s.History.SettingsOf(ctx, b.org); err != nil {
			return err
		}
		if err := s.readCheckpoint(ctx, b); err != nil {
			return err
		}
		s.followRecorder(b)
	}
	if rules, err = s.withParts(ctx, b, rules); err != nil {
		return err
	}
	b.version.Add(1)
	old := b.rules
	b.rules, b.loaded = map[string][]*running{}, true
	var fresh []*running
	wholes := map[string]*running{} // by name
	for _, rule := range rules {
		i := slices.IndexFunc(old[rule.Channel], func(r *running) bool {
			return r.Name == rule.Name && r.Part == rule.Part && r.version().Equal(rule.version()) && slices.Equal(r.Reused, rule.Reused)
		})
		r := b.newRunning(rule)
		if i >= 0 {
			r = old[rule.Channel][i]
		} else {
			fresh = append(fresh, r)
		}
		if r.isPart() {
			r.shareWith(wholes[r.Name])
		} else {
			wholes[r.Name] = r
		}
		b.rules[r.Channel] = append(b.rules[r.Channel], r)
	}
	l := s.newLoader(b)
	for _, r := range fresh {
		if err := l.start(ctx, r); err != nil {
			return err
		}
	}
	return s.apply(ctx, b.org, l.changes)
}

func (b *board) newRunning(rule Rule) *running {
	b.lastID++
	return &running{Rule: rule, board: b, id: b.lastID, loading: true, started: map[string]bool{},
		recent: map[string]time.Time{}, bursts: map[string]*burst{}, countLimits: map[string]time.Time{}}
}

// A loader builds watches from what is stored, and collects the changes that follow.
type loader struct {
	s        *Service
	b        *board
	now      int64
	inFlight map[tsdb.Name][]tsdb.Reading
	latest   map[tsdb.Name]latest // a cache, for rules on the same channel
	changes  []change

	unitChanges map[string]history.UnitChanges // by channel

	justImported bool // the sources under review have got their channels just now
}

func (s *Service) newLoader(b *board) *loader {
	l := &loader{s: s, b: b, now: s.now().UnixMilli(), latest: map[tsdb.Name]latest{}, unitChanges: map[string]history.UnitChanges{}}
	l.inFlight = map[tsdb.Name][]tsdb.Reading{}
	for series := range b.watched(b.inFlight) {
		l.inFlight[series[0].Name] = slices.Clone(series)
	}
	return l
}

// start builds the watches of a rule, if they are few. Otherwise the rule stays loading: a source gets
// its watch with its next reading, or when loadRest comes to it.
func (l *loader) start(ctx context.Context, r *running) error {
	var sources []string
	err := l.s.eachSource(ctx, l.b.org, r.Rule, func(some []string) error {
		sources = append(sources, some...)
		if len(sources) > l.s.batch {
			return errFound
		}
		return nil
	})
	many := errors.Is(err, errFound)
	if err != nil && !many {
		return err
	}
	if many {
		sources = nil
	}
	for name := range l.inFlight {
		if name.Channel == r.Channel {
			sources = append(sources, name.Source)
		}
	}
	r.loading = many
	return l.review(ctx, r, sources, true)
}

// eachSource calls fn with the sources that have a rule's channel or one of its alarms. Some come twice.
func (s *Service) eachSource(ctx context.Context, org auth.OrgID, r Rule, fn func([]string) error) error {
	if err := s.eachFiring(ctx, org, &r, fn); err != nil {
		return err
	}
	if r.Source != "" {
		return fn([]string{r.Source})
	}
	return s.History.Store.Latest(ctx, org, r.Channel, func(some []tsdb.Latest) error {
		sources := make([]string, len(some))
		for i, x := range some {
			sources[i] = x.Source
		}
		return fn(sources)
	})
}

// observeFirst judges the readings of sources that have no watch yet.
func (s *Service) observeFirst(ctx context.Context, b *board, r *running, readings []tsdb.Reading) ([]change, error) {
	var sources []string
	for _, x := range readings {
		sources = append(sources, x.Source)
	}
	l := s.newLoader(b)
	if err := l.admit(ctx, r, sources); err != nil {
		return nil, err
	}
	for series := range b.watched(readings) {
		if w, found := r.watches.get(series[0].Source); found {
			l.changes = b.observe(l.changes, r, &w, series)
		}
	}
	return l.changes, nil
}

// admit gives watches to sources whose first readings are about to be judged.
func (l *loader) admit(ctx context.Context, r *running, sources []string) error {
	if r.loading {
		if err := l.review(ctx, r, sources, true); err != nil {
			return err
		}
	}
	return l.review(ctx, r, sources, false)
}

// review gives a watch to each of the sources that a rule covers, and takes it from the others.
// With judge, a new watch judges the current value in the history.
func (l *loader) review(ctx context.Context, r *running, sources []string, judge bool) error {
	sources = slices.Compact(slices.Sorted(slices.Values(sources)))
	members := r.members
	if members == nil && r.hasMembers() {
		var err error
		members, err = store.Read(ctx, l.s.DB, func(tx *store.Tx) (*devices.Matcher, error) { return r.membersAmong(ctx, tx, l.b.org, sources) })
		if err != nil {
			return err
		}
	}
	covers := func(source string) bool { return r.selects(source, members) && l.b.settings.Covers(source) }
	var unwatched []string
	for _, source := range sources {
		if r.watches.find(source) == nil {
			unwatched = append(unwatched, source)
		} else if !covers(source) {
			l.changes = r.drop(l.changes, source, reasonNotCovered)
		}
	}
	states, err := l.readStates(ctx, r, unwatched)
	if err != nil {
		return err
	}
	if judge && len(unwatched) > 0 {
		if err := l.readUnitChanges(ctx, r.Channel); err != nil {
			return err
		}
	}
	var named map[string]string
	if judge {
		if named, err = l.s.namedUnits(ctx, l.b.org, &r.Rule, unwatched...); err != nil {
			return err
		}
	}
	if judge && l.s.RemoteHistory {
		covered := slices.DeleteFunc(slices.Clone(unwatched), func(source string) bool { return !covers(source) })
		if err := l.prefetch(ctx, r.Channel, covered); err != nil {
			return err
		}
	}
	for _, source := range unwatched {
		if r.unlisted && r.selects(source, members) {
			r.recall(source, true) // a borrower may think that it is outside the rule
		}
		stored := states[source]
		if c, found := l.b.cleanups[r.Name]; found && stored.firingSince != 0 && stored.firingSince <= c.until {
			l.changes = append(l.changes, change{rule: r, source: source, reason: c.reason})
			stored.firingSince, stored.heard = 0, 0
		}
		var w watch
		if stored.firingSince != 0 {
			w = firingWatch()
		}
		w.checkpointed = stored.checkpointed
		if heard := stored.heard / 1000; heard <= l.now {
			w.judged, w.heard = heard, heard
		}
		switch {
		case !covers(source):
			r.put(source, &w, 0)
			l.changes = r.dropUnlent(l.changes, source, reasonNotCovered)
		case !judge:
			r.put(source, &w, 0)
		default:
			if err := l.restore(ctx, r, source, named[source], &w, stored.pendingSince); err != nil {
				return err
			}
		}
	}
	return nil
}

// readUnitChanges finds out which latest readings are in an earlier unit, and must not be judged. It must precede reading them,
// because a change is deleted once its readings are converted.
func (l *loader) readUnitChanges(ctx context.Context, channel string) (err error) {
	if _, known := l.unitChanges[channel]; !known {
		l.unitChanges[channel], err = l.s.History.TypeUnitChanges(ctx, l.b.org, channel)
	}
	return err
}

// restore has a new watch judge the current value, and continues the delay that began at since, if any.
// named is the unit that the source has named.
func (l *loader) restore(ctx context.Context, r *running, source, named string, w *watch, since int64) error {
	name := tsdb.Name{Source: source, Channel: r.Channel}
	last, err := l.readLatest(ctx, name)
	if err != nil {
		return err
	}
	last.Unit = named
	_, hasEarlierUnit := l.unitChanges[r.Channel].After(source, last.Time)
	last.current = last.current && !(hasEarlierUnit && r.hasNumbers())
	switch inFlight := l.inFlight[name]; {
	case inFlight != nil && !last.is(inFlight[len(inFlight)-1]):
		w.timeline = last.timeline()
		l.changes = l.b.observe(l.changes, r, w, inFlight)
		if hasEnded(inFlight[len(inFlight)-1]) {
			return nil
		}
	case hasEnded(last.Reading):
		r.put(source, w, since)
		l.changes = r.dropUnlent(l.changes, source, reasonContinued)
		return nil
	case last.Arrived != 0:
		l.judgeLatest(r, w, last)
	case r.Source != "" && !r.Retired:
		if r.Silent != 0 && !w.firing {
			if labelled, err := l.s.hasOnlyParts(ctx, l.b.org, name); err != nil || labelled {
				return err
			}
		}
		w.heard = max(w.heard, r.version().UnixMilli()) // it can be silent before its first reading
	case r.Silent != 0 && !w.firing && !last.imported:
		return nil // its channel was deleted
	case r.Silent != 0 && !w.firing:
		if expected, err := l.expectsImported(ctx, source); err != nil || !expected {
			return err
		}
		w.heard = max(w.heard, r.version().UnixMilli())
		if l.justImported {
			w.heard = l.now
		}
	}
	if since != 0 && w.pendingSince != 0 {
		w.pendingSince = min(w.pendingSince, since)
		w.pendingFor = max(w.pendingFor, w.heard-since-l.b.coverage.unheard(since, w.heard))
	}
	r.put(source, w, since)
	return nil
}

func (l *loader) judgeLatest(r *running, w *watch, last latest) {
	var all []transition
	switch {
	case w.firing && isText(last.Reading) && r.ignoresTexts(last.Source, w): // the silence goes on
	case w.firing && r.Silent != 0 && isPlaceholder(last.Reading): // likewise
	case r.Silent != 0:
		if w.wasCachedRepeat(&r.Rule, last.Reading) {
			last.Arrived = w.heard // when it came for the first time
		}
		w.noteSignOfLife(&r.Rule, last.Reading)
		w.heard = max(w.heard, last.Arrived)
		if w.firing && l.now-w.heard < r.Silent.Milliseconds() { // the rule has been edited
			w.last = last.Reading
			all = append(all, w.set(false))
		}
	case last.current:
		all = w.observe(r.on(last.Source, last.Unit), []tsdb.Reading{last.Reading}, &l.b.coverage)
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

// latest is the reading of a channel that arrived last in an event. If there is none, Arrived is 0.
type latest struct {
	tsdb.Reading
	current  bool  // it was no late upload
	newest   int64 // the time of the channel's newest reading
	imported bool  // the channel has readings, but none came in an event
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
	x, err := l.fetchLatest(ctx, name)
	l.latest[name] = x
	return x, err
}

// parallelReads is how many channels prefetch reads at a time.
const parallelReads = 32

// prefetch fills the cache of readLatest in parallel, to avoid waiting for one round trip per source.
func (l *loader) prefetch(ctx context.Context, channel string, sources []string) error {
	for some := range slices.Chunk(sources, parallelReads) {
		var found [parallelReads]latest
		var failed [parallelReads]error
		var reads sync.WaitGroup
		for i, source := range some {
			name := tsdb.Name{Source: source, Channel: channel}
			if x, cached := l.latest[name]; cached {
				found[i] = x
				continue
			}
			reads.Go(func() { found[i], failed[i] = l.fetchLatest(ctx, name) })
		}
		reads.Wait()
		for i, source := range some {
			if failed[i] != nil {
				return failed[i]
			}
			l.latest[tsdb.Name{Source: source, Channel: channel}] = found[i]
		}
	}
	return nil
}

func (l *loader) fetchLatest(ctx context.Context, name tsdb.Name) (latest, error) {
	var x latest
	_, err := l.s.History.Store.Read(ctx, l.b.org, name, func(v tsdb.View) (err error) {
		var ok bool
		if x.Reading, ok, err = v.Live(); err != nil {
			return err
		}
		if !ok {
			_, x.imported, err = v.Last()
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
	return x, err
}

// inspect sets newest, and reports whether x was current. It was not if another reading was taken between
// x's own time and its arrival. Readings with even later times are imported, or from a clock that was ahead.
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
