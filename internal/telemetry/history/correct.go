package history

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A PeriodDeletion asks for the readings of a period to be deleted.
type PeriodDeletion struct {
	Source       string
	Channel      string // "": all of the source
	Since, Until time.Time
	DryRun       bool
}

// DeletePeriod deletes readings, and returns how many. Aggregates and computed channels are updated to match.
// A warning names any that cannot be corrected. A dry run counts expired readings by whole aggregates.
func (s *Service) DeletePeriod(ctx context.Context, a iam.Actor, org auth.OrgID, d PeriodDeletion) (int64, error) {
	if err := s.mayManage(ctx, a, org); err != nil {
		return 0, err
	}
	if !d.Since.Before(d.Until) {
		return 0, errs.E(errs.Invalid, "since must be before until, which is not included; for one reading, add a millisecond to its time")
	}
	s.awaitRecorded(ctx, org)
	channels, err := s.channelsToCorrect(ctx, a, org, d)
	if err != nil || len(channels) == 0 {
		return 0, err
	}
	period := tsdb.Span{From: max(d.Since.UnixMilli(), 0), To: d.Until.UnixMilli()}
	var count int64
	var all []tsdb.Correction
	for _, c := range channels {
		n, err := c.countReadings(ctx, period)
		if err != nil {
			return 0, err
		}
		count += n
		all = append(all, tsdb.Correction{Name: c.Name, Periods: []tsdb.Span{period}})
	}
	readers, err := s.formulasReading(ctx, org, all)
	if err != nil {
		return 0, err
	}
	for _, p := range readers {
		text := "the computed channel " + reading.QuoteChannel(p.Channels[0]) + " loses what it has from those readings"
		if p.Accumulates() {
			text += ", so this total changes from then on"
		}
		warning.From(ctx).Add(text)
	}
	if d.DryRun {
		return count, nil
	}
	detail := map[string]any{"channel": d.Channel, "since": d.Since.UTC(), "until": d.Until.UTC(), "readings": count}
	name := tsdb.Name{Source: channels[0].Source, Channel: d.Channel}
	if err := s.recordDeletion(ctx, org, event(a, org, "history.delete", name.Source, detail), name, period); err != nil {
		return 0, err
	}
	return s.correct(ctx, org, all)
}

func (s *Service) channelsToCorrect(ctx context.Context, a iam.Actor, org auth.OrgID, d PeriodDeletion) ([]Channel, error) {
	r, err := s.Reader(ctx, a, org)
	if err != nil {
		return nil, err
	}
	if d.Channel == "" && d.Source != "" {
		return r.Channels(ctx, d.Source)
	}
	c, err := r.Channel(ctx, d.Source, d.Channel)
	return []Channel{c}, err
}

// countReadings counts those of a period, with the texts.
func (c Channel) countReadings(ctx context.Context, p tsdb.Span) (n int64, err error) {
	p.To = min(p.To, afterAllReadings())
	if p.From >= p.To {
		return 0, nil
	}
	err = c.Read(ctx, func(v tsdb.View) error {
		numbers, err := v.Aggregate(p.From, p.To, tsdb.Grid{Step: p.To - p.From, Origin: p.From}, 1)
		if err != nil {
			return err
		}
		for _, x := range numbers {
			n += x.Count
		}
		return v.Readings(p.From, p.To, func(points []tsdb.Point) error {
			for _, x := range points {
				n += 1 - x.Count // which is 0 for a text
			}
			return ctx.Err()
		})
	})
	return n, err
}

// correct applies corrections of one source, which the caller has authorised and audited. It returns the number of
// readings removed. If the source has formulas that must be recomputed, the organisation's events wait meanwhile.
func (s *Service) correct(ctx context.Context, org auth.OrgID, all []tsdb.Correction) (gone int64, err error) {
	ctx = iam.ForOrg(ctx, org)
	defer s.DB.Changes().Announce(store.Change{Org: string(org), Kind: store.Audited}) // the audit record was announced too early for open dashboards
	defer s.holdBackfill(org)()
	apply := func() error {
		for _, c := range all {
			result, err := s.Store.Correct(ctx, org, c)
			if err != nil {
				return err
			}
			gone += result.Readings
			warnOfKept(ctx, c.Name, result.Kept)
		}
		return nil
	}
	readers, err := s.formulasReading(ctx, org, all)
	if err != nil {
		return 0, err
	}
	if len(readers) == 0 {
		defer s.historyChanged(org) // a running total may itself have been corrected
		err = apply()
		return gone, err
	}
	err = s.holdBatches(ctx, org, func() error { return s.correctWithFormulas(ctx, org, all, readers, apply) })
	return gone, err
}

func warnOfKept(ctx context.Context, name tsdb.Name, kept []tsdb.Span) {
	for _, p := range kept {
		warning.From(ctx).Add(fmt.Sprintf("the readings of %s %s from %s to %s are not corrected: only their aggregate is left, which cannot be "+
			"taken apart; to delete it, include all of that time", name.Source, reading.QuoteChannel(name.Channel), formatMillis(p.From), formatMillis(p.To)))
	}
}

func formatMillis(at int64) string { return time.UnixMilli(at).UTC().Format(time.RFC3339Nano) }

// formulasReading returns the formulas that read corrected channels, directly or not, each after those that it reads.
// A computed channel that is corrected itself keeps the values that its owner has stated.
func (s *Service) formulasReading(ctx context.Context, org auth.OrgID, all []tsdb.Correction) (readers []*formula.Program, err error) {
	meanings, err := s.Meanings(ctx, org)
	if err != nil {
		return nil, err
	}
	typ, _, _ := strings.Cut(all[0].Name.Source, ":")
	whole, err := formula.Compile(meanings[typ])
	if err != nil || whole == nil {
		return nil, err
	}
	var labelled []string
	if source := all[0].Name.Source; source != "" {
		if labelled, err = s.labelledOf(ctx, org, source); err != nil {
			return nil, err
		}
	}
	isCorrected := func(channel string) bool {
		return slices.ContainsFunc(all, func(c tsdb.Correction) bool { return c.Name.Channel == channel })
	}
	for _, channel := range whole.Outputs() {
		p, err := formula.CompileOne(meanings[typ], channel)
		if err != nil {
			return nil, err
		}
		for _, sensor := range p.ForSensors(labelled) {
			if !isCorrected(sensor.Channels[0]) && (slices.ContainsFunc(sensor.Channels, isCorrected) || readsAny(sensor, readers)) {
				readers = append(readers, sensor)
			}
		}
	}
	return readers, nil
}

// correctWithFormulas deletes the computed values that follow from the old readings, calls apply, and recomputes them.
// It first records the period as a late period, so that the job for late readings finishes the work after a crash.
func (s *Service) correctWithFormulas(ctx context.Context, org auth.OrgID, all []tsdb.Correction, readers []*formula.Program, apply func() error) error {
	set, err := s.SettingsOf(ctx, org)
	if err != nil {
		return err
	}
	x := lateComputation{s: s, org: org, byOwner: true, only: []string{}, oldest: time.Now().AddDate(0, 0, -int(set.Keep.Raw)).UnixMilli()}
	x.latePeriod = latePeriod{Source: all[0].Name.Source, From: math.MaxInt64}
	for _, c := range all {
		x.From, x.To = min(x.From, c.Periods[0].From), max(x.To, min(c.Periods[len(c.Periods)-1].To, afterAllReadings()))
	}
	defer s.deviceChanged(ctx, org, x.Source)
	outdated, err := x.selectOutdated(ctx, readers)
	if err != nil {
		return err
	}
	if len(outdated) == 0 {
		return apply()
	}
	if err := s.checkRoom(ctx, org); err != nil {
		return err
	}
	pending, err := store.Value[bool](ctx, s.DB, `SELECT EXISTS (SELECT 1 FROM formula_late WHERE org = $1 AND source = $2)`, org, x.Source)
	if err != nil {
		return err
	}
	if err := s.noteLate(ctx, org, []latePeriod{x.latePeriod}); err != nil {
		return err
	}
	for i, p := range slices.Backward(outdated) {
		if err := x.deleteValues(ctx, p, x.affectedUntil(p, outdated[:i])); err != nil {
			return err
		}
	}
	if err := apply(); err != nil {
		return err
	}
	if err := x.run(ctx); err != nil || pending {
		return err
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `DELETE FROM formula_late WHERE org = $1 AND source = $2`, org, x.Source)
	})
}

// affectedUntil returns up to when a formula's values depend on the readings of the period. earlier are the formulas before it.
func (x *lateComputation) affectedUntil(p *formula.Program, earlier []*formula.Program) int64 {
	if p.LooksBack() {
		return afterAllReadings()
	}
	for i, other := range earlier {
		if readsAny(p, earlier[i:i+1]) && x.affectedUntil(other, earlier[:i]) > x.filledUntil() {
			return afterAllReadings()
		}
	}
	return x.filledUntil()
}

// selectOutdated returns the formulas that can be recomputed after a correction, and warns of the others. It limits x to them, and to single readings.
func (x *lateComputation) selectOutdated(ctx context.Context, readers []*formula.Program) (outdated []*formula.Program, err error) {
	warn := func(p *formula.Program, why string) {
		warning.From(ctx).Add("the computed channel " + reading.QuoteChannel(p.Channels[0]) + " of " + x.Source + " " + why)
	}
	for _, p := range readers {
		if err := x.spareExpired(ctx, p.Channels[0]); err != nil {
			return nil, err
		}
	}
	expired := tsdb.Span{From: x.From, To: min(x.To, x.oldest)}
	x.From = max(x.From, x.oldest)
	for _, p := range readers {
		c := Channel{tsdb.Name{Source: x.Source, Channel: p.Channels[0]}, &Reader{s: x.s, org: x.org}}
		n, err := c.countReadings(ctx, expired)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			warn(p, "is not corrected before "+formatMillis(x.oldest)+", because older readings are kept only as aggregates")
		}
		if x.From >= x.To {
			continue
		}
		found, err := x.compare(ctx, p, x.affectedUntil(p, outdated))
		switch {
		case err != nil:
			return nil, err
		case found.values == 0: // it was never computed for that time
		case !found.explained:
			warn(p, "is not corrected: it has values from another formula, other metadata or an import; see keepmq type channel --since")
		default:
			outdated, x.only = append(outdated, p), append(x.only, p.Channels[0])
		}
	}
	return outdated, nil
}
