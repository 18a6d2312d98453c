package alarm

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A watch follows a device's present state. Two kinds of readings are about its past instead:
//
//   - Late ones are older than one that has been judged. The watch passes over them.
//   - A backlog comes in order, but long after its time. The watch follows it, but its alarm is deferred: it is stored only
//     if it still stands when the backlog has reached the present or pauses.
//
// Where either may violate a rule, its time is noted in alarm_late before the reading is stored. Once the upload pauses,
// judgeLate reads the history around those times. So the order of an upload does not matter, a crash loses nothing, and
// readings that did not come in events, such as imported ones, raise no alarm.

// lateNotes holds the data that a board has yet to write to alarm_late.
type lateNotes struct {
	readings map[watchKey][]tsdb.Reading // late ones, which may be in the history already
	due      map[watchKey][]tsdb.Reading // when deferred alarms were due; only Time and Arrived are set
	setBack  map[watchKey]int64          // from this time on, readings only seemed late, because their clock was set back
}

// A watchKey names the watch of a rule for a source.
type watchKey struct {
	rule   *running
	source string
}

func (n *lateNotes) prepare() {
	if n.readings == nil {
		*n = lateNotes{map[watchKey][]tsdb.Reading{}, map[watchKey][]tsdb.Reading{}, map[watchKey]int64{}}
	}
}

func (n *lateNotes) addReadings(key watchKey, late ...tsdb.Reading) {
	n.prepare()
	n.readings[key] = append(n.readings[key], late...)
}

func (n *lateNotes) addDue(key watchKey, due, arrived int64) {
	n.prepare()
	n.due[key] = append(n.due[key], tsdb.Reading{Time: due, Arrived: arrived})
}

func (n *lateNotes) addSetBack(key watchKey, from int64) {
	n.prepare()
	n.setBack[key] = from
	delete(n.readings, key)
}

// observeEvent is like watch.observe, but leaves readings about the past to judgeLate.
func (b *board) observeEvent(r *running, w *watch, event []tsdb.Reading) (present []transition) {
	key, before := watchKey{r, event[0].Source}, w.timeline
	rule := r.on(key.source, event[0].Unit)
	late := w.lateViolations(rule, event)
	all := w.observe(rule, event, &b.coverage)
	if setBack := len(before.held) > 0 && w.timeline.time < before.time; setBack {
		b.late.addSetBack(key, before.held[0].Time)
	} else if len(late) > 0 {
		b.late.addReadings(key, late...)
	}
	for _, t := range all {
		switch {
		case t.crossed && w.deferred: // no alarm is stored that could be replaced
		case t.crossed:
			present = append(present, t)
		case t.firing && w.timeline.isBacklog(t.due):
			w.deferred = true
			b.late.addDue(key, t.due, event[0].Arrived)
		case w.deferred:
			w.deferred = false
		default:
			present = append(present, t)
		}
	}
	if w.deferred && !w.timeline.isBehind() {
		present = append(present, w.release())
	}
	return present
}

// release raises the alarm that is deferred or pending.
func (w *watch) release() transition {
	w.deferred = false
	return w.set(true)
}

// lateViolations returns the readings of an event that the watch will pass over, and that may violate the rule.
func (w *watch) lateViolations(r *Rule, event []tsdb.Reading) []tsdb.Reading {
	if r.Silent != 0 {
		return nil
	}
	return slices.DeleteFunc(w.timeline.late(event), func(x tsdb.Reading) bool { return !r.mayViolate(x) })
}

// mayViolate reports whether a reading could raise an alarm. For a rate, that depends on the readings beside it.
func (r *Rule) mayViolate(x tsdb.Reading) bool {
	violated, _ := new(watch).test(r, x)
	return violated || r.Rate != nil && x.Text == ""
}

// Computed implements history.Watcher. The values are late readings of their channels.
func (s *Service) Computed(ctx context.Context, org auth.OrgID, values []tsdb.Reading) error {
	return s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
		for _, x := range values {
			isPresent := x.Arrived != 0
			x.Arrived = s.now().UnixMilli()
			for _, r := range b.rules[x.Channel] {
				if isPresent {
					r.recall(x.Source, false)
				} else if r.selects(x.Source, r.members) && r.on(x.Source, x.Unit).mayViolate(x) {
					b.late.addReadings(watchKey{r, x.Source}, x)
				}
			}
		}
		return s.storeLateNotes(ctx, b)
	})
}

// A latePeriod is a row of alarm_late. Its times are Unix milliseconds.
type latePeriod struct {
	rule, part, source string
	hour, from, to     int64 // by the device's clock
	first, arrived     int64 // when its first and its last reading arrived
}

// periodsOf returns a period for each hour of some readings.
func periodsOf(key watchKey, readings []tsdb.Reading) (all []latePeriod) {
	places := map[int64]int{}
	for _, x := range readings {
		hour := x.Time / time.Hour.Milliseconds()
		if _, known := places[hour]; !known {
			places[hour] = len(all)
			all = append(all, latePeriod{key.rule.Name, key.rule.Part, key.source, hour, x.Time, x.Time, x.Arrived, x.Arrived})
		}
		p := &all[places[hour]]
		p.from, p.to, p.arrived = min(p.from, x.Time), max(p.to, x.Time), max(p.arrived, x.Arrived)
	}
	return all
}

// storeLateNotes empties the board's notes into alarm_late. The caller holds the board's lock.
func (s *Service) storeLateNotes(ctx context.Context, b *board) error {
	notes := b.late
	b.late = lateNotes{}
	var periods []latePeriod
	for key, readings := range notes.readings {
		periods = append(periods, periodsOf(key, s.withoutRepeats(ctx, b.org, key, readings))...)
	}
	for key, times := range notes.due {
		periods = append(periods, periodsOf(key, times)...)
	}
	for key, from := range notes.setBack {
		const q = `DELETE FROM alarm_late WHERE org = $1 AND rule = $2 AND source = $3 AND from_ms >= $4 AND part = $5`
		forget := func(tx *store.Tx) error {
			return store.Exec(ctx, tx, q, b.org, key.rule.Name, key.source, from, key.rule.Part)
		}
		if err := s.DB.Update(ctx, forget); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(periods, s.batch) {
		b.hasLate = true
		if err := s.DB.Update(ctx, func(tx *store.Tx) error { return insertLate(ctx, tx, b.org, some) }); err != nil {
			return err
		}
	}
	return nil
}

func insertLate(ctx context.Context, tx *store.Tx, org auth.OrgID, periods []latePeriod) error {
	const q = `INSERT INTO alarm_late (org, rule, source, hour, from_ms, to_ms, first_ms, arrived_ms, part)
		SELECT id, $2, $3, $4, $5, $6, $7, $8, $9 ` + records.FromOrg + `
		ON CONFLICT (org, rule, source, part, hour) DO UPDATE SET arrived_ms = $8, retry_ms = 0,
			from_ms = CASE WHEN $5 < alarm_late.from_ms THEN $5 ELSE alarm_late.from_ms END,
			to_ms = CASE WHEN $6 > alarm_late.to_ms THEN $6 ELSE alarm_late.to_ms END`
	for _, p := range periods {
		if err := store.Exec(ctx, tx, q, org, p.rule, p.source, p.hour, p.from, p.to, p.first, p.arrived, p.part); err != nil {
			return err
		}
	}
	return nil
}

// withoutRepeats returns those late readings of one channel that the history lacks. The others were judged before, or imported.
// If the channel cannot be read, all count as new, so that its damage holds up no recording.
func (s *Service) withoutRepeats(ctx context.Context, org auth.OrgID, key watchKey, readings []tsdb.Reading) []tsdb.Reading {
	type sample struct {
		time  int64
		value float64
		text  string
	}
	lacks := map[sample]bool{}
	for _, x := range readings {
		lacks[sample{x.Time, x.Value, x.Text}] = true
	}
	strike := func(points []tsdb.Point) error {
		for _, p := range points {
			delete(lacks, sample{p.Time, p.Sum, p.Text})
		}
		return nil
	}
	_, err := s.History.Store.Read(ctx, org, readings[0].Name, func(v tsdb.View) error {
		for _, p := range periodsOf(key, readings) {
			if err := v.Readings(p.from, p.to+1, strike); err != nil {
				return err
			}
		}
		return nil
	})
	s.logDelay(ctx, err)
	return slices.DeleteFunc(readings, func(x tsdb.Reading) bool { return !lacks[sample{x.Time, x.Value, x.Text}] })
}
