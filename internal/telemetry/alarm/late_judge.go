package alarm

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// missingEndWait is how long an excursion whose end may be missing waits after its last late reading.
const missingEndWait = 20 * time.Second

// A lateCase holds the noted periods of one rule and source, and the excursions that the history has in them.
type lateCase struct {
	source         string
	first, arrived int64 // of all periods
	excursions     []excursion

	keepFrom int64 // periods from this time on are to be judged again,
	retry    int64 // but not before this time
}

// postpone schedules the periods from a given time on to be judged again later.
func (c *lateCase) postpone(from, until int64) {
	if c.keepFrom == stillOpen || until < c.retry {
		c.retry = until
	}
	c.keepFrom = min(c.keepFrom, from)
}

// judgeLate turns the excursions in the periods of alarm_late into alarms. It holds the board's lock only to store them.
// It can be repeated, because an excursion gets no alarm if one was due within it.
func (s *Service) judgeLate(ctx context.Context, b *board) error {
	b.mu.Lock()
	hasLate, rules := b.hasLate, slices.Collect(b.all)
	through := s.followRecorder(b) // the history has all readings that arrived earlier
	b.mu.Unlock()
	if !hasLate || through == 0 {
		return nil
	}
	const parts = `SELECT DISTINCT rule, part FROM alarm_late WHERE org = $1`
	waiting, err := store.Collect(ctx, s.DB, func(x *[2]string) []any { return []any{&x[0], &x[1]} }, parts, b.org)
	if err != nil {
		return err
	}
	for _, r := range rules {
		if !slices.Contains(waiting, [2]string{r.Name, r.Part}) {
			continue
		}
		if err := s.judgeLateOf(ctx, b, r, through); err != nil && !errors.Is(err, errReplaced) {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	const q = `SELECT EXISTS (SELECT 1 FROM alarm_late WHERE org = $1)`
	hasLate, err = store.Value[bool](ctx, s.DB, q, b.org)
	b.hasLate = hasLate || err != nil
	return err
}

func (s *Service) judgeLateOf(ctx context.Context, b *board, r *running, through int64) error {
	const due = `SELECT source FROM alarm_late WHERE org = $1 AND rule = $2 AND source > $3 AND part = $8 GROUP BY source
		HAVING MIN(retry_ms) <= $4 AND (MAX(arrived_ms) <= $5 OR MIN(first_ms) <= $6) ORDER BY source LIMIT $7`
	paused, overdue := through-history.LatePause.Milliseconds(), through-history.MaxLateWait.Milliseconds()
	for after := ""; ; {
		sources, err := store.Column[string](ctx, s.DB, due, b.org, r.Name, after, through, paused, overdue, s.batch, r.Part)
		if err != nil || len(sources) == 0 {
			return err
		}
		after = sources[len(sources)-1]
		cases := make([]lateCase, len(sources))
		for i, source := range sources {
			if cases[i], err = s.readLateCase(ctx, r, source, through); err != nil {
				return err
			}
		}
		if err := s.withRule(ctx, b, r, func() error { return s.decideLate(ctx, r, cases, through) }); err != nil {
			return err
		}
	}
}

// readLateCase reads the lateCase of a source. It postpones a channel that cannot be read, so that other channels are not delayed.
func (s *Service) readLateCase(ctx context.Context, r *running, source string, through int64) (lateCase, error) {
	c := lateCase{source: source, first: through, keepFrom: stillOpen}
	const q = `SELECT from_ms, to_ms, first_ms, arrived_ms FROM alarm_late WHERE org = $1 AND rule = $2 AND source = $3 AND part = $4 ORDER BY hour`
	fields := func(p *latePeriod) []any { return []any{&p.from, &p.to, &p.first, &p.arrived} }
	periods, err := store.Collect(ctx, s.DB, fields, q, r.board.org, r.Name, source, r.Part)
	if err != nil {
		return c, err
	}
	for _, p := range periods {
		c.first, c.arrived = min(c.first, p.first), max(c.arrived, p.arrived)
	}
	changes, err := s.History.TypeUnitChanges(ctx, r.board.org, r.Channel)
	if err != nil {
		return c, err
	}
	if slices.ContainsFunc(changes, func(x history.UnitChange) bool { return x.IsConverting() && x.Covers(source) }) {
		c.postpone(0, through+history.LatePause.Milliseconds())
		return c, nil
	}
	rule, err := s.ruleOn(ctx, r.board.org, &r.Rule, source)
	if err != nil {
		return c, err
	}
	_, err = s.History.Store.Read(ctx, r.board.org, tsdb.Name{Source: source, Channel: r.Channel}, func(v tsdb.View) (err error) {
		c.excursions, err = findExcursions(v, rule, periods)
		return err
	})
	if err != nil {
		s.logDelay(ctx, err)
		c.postpone(0, through+history.MaxLateWait.Milliseconds())
	}
	return c, ctx.Err()
}

// decideLate stores the alarms of some cases, and then their remaining periods. The caller holds the board's lock.
func (s *Service) decideLate(ctx context.Context, r *running, cases []lateCase, through int64) error {
	org := r.board.org
	var changes []change
	for i := range cases {
		more, err := s.decideCase(ctx, r, &cases[i], through)
		if err != nil {
			return err
		}
		changes = append(changes, more...)
	}
	if err := s.apply(ctx, org, changes); err != nil {
		return err
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		const own = ` WHERE org = $1 AND rule = $2 AND source = $3 AND arrived_ms < $4 AND part = $6` // the history may have lacked later readings
		for _, c := range cases {
			if err := store.Exec(ctx, tx, `DELETE FROM alarm_late`+own+` AND to_ms < $5`, org, r.Name, c.source, through, c.keepFrom, r.Part); err != nil {
				return err
			}
			if c.keepFrom == stillOpen {
				continue
			}
			if err := store.Exec(ctx, tx, `UPDATE alarm_late SET retry_ms = $5`+own, org, r.Name, c.source, through, c.retry, r.Part); err != nil {
				return err
			}
		}
		return nil
	})
}

// decideCase returns the alarms of a case, and postpones what cannot be decided yet.
func (s *Service) decideCase(ctx context.Context, r *running, c *lateCase, through int64) (changes []change, err error) {
	if !r.selects(c.source, r.members) {
		return nil, nil
	}
	known, err := s.readAlarmTimes(ctx, r, c)
	if err != nil {
		return nil, err
	}
	w, _ := r.watches.get(c.source)
	held := w.timeline.held
	// Such an upload may go on, or be from a clock that was set back.
	endsWithViolation := len(held) > 0 && r.on(c.source, held[0].Unit).mayViolate(held[len(held)-1])
	doubtUntil := c.arrived + missingEndWait.Milliseconds()
	standsAlready := false
	for i := range c.excursions {
		e := &c.excursions[i]
		same := slices.IndexFunc(known, func(a alarmTimes) bool { return e.includes(a.due) })
		beganEarlier := same >= 0 && !known[same].late && known[same].raised-e.raised > backlogAge && known[same].due-e.raised > backlogAge
		switch {
		case beganEarlier && known[same].cleared == 0:
			if err := s.backdate(ctx, r, known[same], e.raised); err != nil {
				return nil, err
			}
		case beganEarlier: // its contacts have been told of a shorter time
			e.ended, e.last, e.first.Arrived = known[same].due, e.first, c.arrived
			raising := transition{firing: true, reading: &e.first, due: e.raised}
			changes = append(changes, change{rule: r, source: c.source, transition: raising, byEvent: true, past: e})
		case e.ended == stillOpen && (same >= 0 || w.firing):
		case e.ended == stillOpen && w.pendingSince != 0:
			standsAlready = true // the late readings complete the delay of the present violation
		case e.ended == stillOpen:
			c.postpone(e.began, through+min(max((through-c.arrived)/10, 1), time.Hour.Milliseconds()))
		case (e.mayLack || endsWithViolation && e.includes(held[len(held)-1].Time)) && through < doubtUntil:
			c.postpone(e.began, doubtUntil)
		case same < 0:
			e.first.Arrived = c.arrived // for stillApplying
			raising := transition{firing: true, reading: &e.first, due: e.raised}
			changes = append(changes, change{rule: r, source: c.source, transition: raising, byEvent: true, past: e})
		case slices.ContainsFunc(known[same+1:], func(a alarmTimes) bool { return !a.late && e.includes(a.due) }):
		default:
			if err := s.correctTimes(ctx, r, known[same], e); err != nil {
				return nil, err
			}
		}
	}
	uploading := through-w.heard < history.LatePause.Milliseconds() && through-c.first < history.MaxLateWait.Milliseconds()
	switch {
	case w.deferred && uploading:
		c.postpone(0, through+1)
	case w.deferred || standsAlready:
		since := w.pendingSince
		r.recall(c.source, false)
		changes = append(changes, change{rule: r, source: c.source, transition: w.release(), byEvent: true})
		r.put(c.source, &w, since)
	}
	return changes, nil
}

// alarmTimes are those of a stored alarm, in Unix milliseconds.
type alarmTimes struct {
	id                   string
	due, raised, cleared int64
	late                 bool
}

// readAlarmTimes returns the alarms that may be about the excursions of a case.
func (s *Service) readAlarmTimes(ctx context.Context, r *running, c *lateCase) ([]alarmTimes, error) {
	if len(c.excursions) == 0 {
		return nil, nil
	}
	const due = `CASE reading_ms WHEN 0 THEN raised_at / 1000 ELSE reading_ms END`
	const q = `SELECT id, ` + due + `, raised_at / 1000, cleared_at / 1000, found_at > 0 FROM alarm
		WHERE org = $1 AND rule = $2 AND source = $3 AND part = $5 AND ` + due + ` >= $4 ORDER BY 2`
	fields := func(a *alarmTimes) []any { return []any{&a.id, &a.due, &a.raised, &a.cleared, &a.late} }
	return store.Collect(ctx, s.DB, fields, q, r.board.org, r.Name, c.source, c.excursions[0].began, r.Part)
}

// correctTimes corrects the times of an alarm that was found in a partial upload, once the rest has arrived. Nobody is notified again.
func (s *Service) correctTimes(ctx context.Context, r *running, a alarmTimes, e *excursion) error {
	if !a.late || a.raised == e.raised && a.cleared == e.ended {
		return nil
	}
	org := r.board.org
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		const q = `UPDATE alarm SET raised_at = $3, cleared_at = $4 WHERE org = $1 AND id = $2`
		if err := store.Exec(ctx, tx, q, org, a.id, e.raised*1000, e.ended*1000); err != nil {
			return err
		}
		tx.Announce(store.Change{Org: string(org), Kind: store.Alarms})
		return self.Record(ctx, tx, org, "alarm.clear", a.id, map[string]any{"rule": r.Name, "reason": "more late readings have corrected its times"})
	})
}

// backdate moves the start of a standing alarm to the time that late readings show. Its later messages use that time.
func (s *Service) backdate(ctx context.Context, r *running, a alarmTimes, raised int64) error {
	org := r.board.org
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := store.Exec(ctx, tx, `UPDATE alarm SET raised_at = $3 WHERE org = $1 AND id = $2`, org, a.id, raised*1000); err != nil {
			return err
		}
		tx.Announce(store.Change{Org: string(org), Kind: store.Alarms})
		return self.Record(ctx, tx, org, "alarm.raise", a.id, map[string]any{"rule": r.Name, "reason": "late readings show that it began earlier"})
	})
}
