package alarm

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// PreviewPeriod is how far a preview looks back.
const PreviewPeriod = 7 * 24 * time.Hour

// A preview is made while somebody types, so it stops at the first of these limits.
const (
	maxPreviewSources  = 200
	maxPreviewReadings = 2_000_000
	maxPreviewTime     = 2 * time.Second
)

var errPreviewLimit = errors.New("the preview has reached a limit")

// A Preview says what a rule would have done in the last PreviewPeriod.
type Preview struct {
	Alarms  int
	Sources int       // whose readings were judged
	Alarmed int       // those of them with an alarm
	Oldest  time.Time // of the readings; earlier ones may have expired
	Partial bool      // there are more sources or readings than were judged
	Warning string    // as Rule.Warning
}

// Preview evaluates a rule, which needs no name, on recorded readings. It stores nothing, and needs the same rights as Create.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, r Rule) (Preview, error) {
	reader, err := s.mayDefine(ctx, a, org)
	if err != nil {
		return Preview{}, err
	}
	r.Name = "preview"
	if err := s.prepare(ctx, a, reader, &r, Rule{}); err != nil {
		return Preview{}, err
	}
	channels, err := s.sample(ctx, reader, r, r.Channel, maxPreviewSources+1)
	if err != nil {
		return Preview{}, err
	}
	now := s.now()
	p := Preview{Oldest: now, Partial: len(channels) > maxPreviewSources, Warning: s.withWarning(ctx, a, reader, r).Warning}
	budget := previewBudget{maxPreviewReadings, time.Now().Add(maxPreviewTime)}
	for _, c := range channels[:min(len(channels), maxPreviewSources)] {
		converted, err := s.ruleOn(ctx, org, &r, c.Source)
		if err != nil {
			return Preview{}, err
		}
		var x replay
		err = c.Read(ctx, func(v tsdb.View) error {
			x = replay{rule: converted}
			return x.run(v, now, &budget)
		})
		p.add(x)
		if budget.spent() {
			p.Partial = true
			break
		}
		if err != nil {
			return Preview{}, err
		}
	}
	return p, nil
}

func (p *Preview) add(x replay) {
	if x.coverage.since == 0 {
		return
	}
	p.Sources++
	p.Alarms += x.alarms
	if x.alarms > 0 {
		p.Alarmed++
	}
	p.Oldest = time.UnixMilli(min(p.Oldest.UnixMilli(), x.coverage.since))
}

type previewBudget struct {
	readings int
	until    time.Time
}

func (b *previewBudget) spent() bool { return b.readings < 0 || time.Now().After(b.until) }

// A replay drives a watch as a board does, as if each reading had arrived at its own time.
type replay struct {
	rule     *Rule
	watch    watch
	coverage coverage // since the first reading, without gaps
	alarms   int
}

func (x *replay) run(v tsdb.View, now time.Time, budget *previewBudget) error {
	err := v.Readings(now.Add(-PreviewPeriod).UnixMilli(), now.UnixMilli()+1, func(points []tsdb.Point) error {
		for _, p := range points {
			x.observe(p)
		}
		budget.readings -= len(points)
		if budget.spent() {
			return errPreviewLimit
		}
		return nil
	})
	if err != nil {
		return err
	}
	x.tick(now.UnixMilli())
	return nil
}

func (x *replay) observe(p tsdb.Point) {
	x.tick(p.Time - 1)
	if x.coverage.since == 0 {
		x.coverage.resume(p.Time)
	}
	event := []tsdb.Reading{readingOf(p)}
	for _, t := range x.watch.observe(x.rule, event, &x.coverage) {
		if t.firing {
			x.alarms++
		}
	}
}

func (x *replay) tick(now int64) {
	if x.coverage.since == 0 {
		return
	}
	if _, raised := x.watch.tick(x.rule, now-x.rule.wait().Milliseconds()); raised {
		x.alarms++
	}
}
