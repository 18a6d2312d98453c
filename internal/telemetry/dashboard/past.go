package dashboard

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// lastNumber is what a point has of a state or a counter. Their average is a value that the device never had.
const lastNumber = "last"

// fillPast gives a line what the panel shows of the period.
func (l *loader) fillPast(ctx context.Context, c *Content, line *Line) (err error) {
	hasPast := c.Kind == KindSeries || c.Kind == KindValue || c.Kind == KindTimeline
	if l.period == nil || !hasPast || line.combined == nil && !l.mayQuery(c, 1) {
		return nil
	}
	if c.Kind == KindTimeline {
		return l.fillStates(ctx, c, line)
	}
	line.Steps, err = l.period.steps(l.stepLength(c, line))
	if err != nil {
		return err
	}
	if line.needsShorterSteps(c.Panel) {
		return l.fillFromShorterSteps(ctx, c, line)
	}
	return l.fillSteps(ctx, c, line)
}

// needsShorterSteps reports whether the aggregates of a step cannot tell its point. The peak of a sum is not the sum
// of its devices' peaks, and the average of a setpoint depends on how long each value held.
func (l *Line) needsShorterSteps(p Panel) bool {
	if p.PerStep == Min || p.PerStep == Max {
		return l.combine == Sum || l.combine == Mean
	}
	isAmount := l.Display.Kind() != reading.KindCounter && l.Display.Kind() != reading.KindState
	isAverage := p.PerStep == "" && (l.combine == "" || l.combine == Sum || l.combine == Mean)
	return p.Step != "" && isAverage && isAmount && statedSilence(l.Display.Meaning) == never
}

// fillFromShorterSteps reads a line in short steps, and takes their lowest, highest or average value in each of its own.
func (l *loader) fillFromShorterSteps(ctx context.Context, c *Content, line *Line) (err error) {
	whole := Period{From: time.UnixMilli(line.Steps.from()).In(l.period.zone()), To: time.UnixMilli(line.Steps.to())}
	short, plain, devices := *line, &Content{Panel: Panel{Kind: c.Kind}, PastNotes: c.PastNotes}, 1
	if line.combined != nil {
		devices = line.combined.devices
	}
	line.resolution = min(whole.shortestStep(devices), line.Steps.Length)
	short.Steps, err = whole.steps(line.resolution)
	if err != nil {
		return err
	}
	if err := l.fillSteps(ctx, plain, &short); err != nil {
		return err
	}
	c.PastNotes, line.perStep = plain.PastNotes, cmp.Or(c.PerStep, Mean)
	s := sampler{Steps: line.Steps, perStep: line.perStep}
	s.each(short.Points, 0, unit.Conversion{}, line.addPoint)
	line.MaxGap = maxGap(line.Points, line.Steps.Length.Milliseconds())
	c.showBreaches(line)
	return nil
}

func (l *Line) addPoint(step int, p *tsdb.Point, _ bool) {
	p.Time = l.Steps.Edges[step]
	l.Points = append(l.Points, *p)
}

func (l *loader) fillSteps(ctx context.Context, c *Content, line *Line) error {
	if line.combined != nil {
		return l.fillCombinedPast(ctx, c, line)
	}
	return l.fillPoints(ctx, c, line)
}

func (l *loader) stepLength(c *Content, line *Line) time.Duration {
	p := *l.period
	if c.Step != "" {
		return c.chosenLength(p)
	}
	if f := line.combined; f != nil && f.devices >= hourlyFrom && p.To.Sub(p.From) >= 23*time.Hour {
		return max(p.Step(), time.Hour)
	}
	return p.Step()
}

// choosePoints decides what the line's points are, and returns the grid that reads them.
func (l *Line) choosePoints(p Panel, onChange bool) tsdb.Grid {
	kind := l.Display.Kind()
	l.perStep = cmp.Or(p.PerStep, Mean)
	if p.PerStep == "" && (onChange && !l.guessed || kind == reading.KindCounter || kind == reading.KindState) {
		l.perStep = lastNumber
	}
	l.Stepped = onChange || kind == reading.KindState
	grid := l.Steps.grid
	grid.Traced = onChange || l.perStep == lastNumber
	if l.perStep != Sum { // an earlier reading is no part of a step's sum
		grid.Before, grid.OnlyIfSparse = rhythmReadings, !onChange
	}
	return grid
}

// fillPoints reads the line of one device.
func (l *loader) fillPoints(ctx context.Context, c *Content, line *Line) error {
	stated := statedSilence(line.Display.Meaning)
	if stated == 0 && c.Kind == KindSeries && c.PerStep != Sum && line.Display.Kind() != reading.KindCounter {
		recent, err := line.channel.Aggregate(ctx, l.until(), l.until(), tsdb.Grid{Step: 1, Before: rhythmReadings})
		if err != nil {
			return err
		}
		line.guessed = seemsOnChange(recent, l.until())
	}
	onChange := line.guessed || stated == never && c.PerStep != Sum
	points, err := line.channel.Aggregate(ctx, line.Steps.from(), line.Steps.to(), line.choosePoints(c.Panel, onChange))
	if err != nil {
		return err
	}
	var silence int64 // a line between two readings needs no points of its own
	if onChange {
		silence = never
	}
	sampler := sampler{Steps: line.Steps, perStep: line.perStep, until: l.until()}
	sampler.each(points, silence, line.conversion, line.addPoint)
	c.noteEstimated(line, sampler.estimated)
	line.MaxGap = max(maxGap(line.Points, line.Steps.Length.Milliseconds()), stated)
	c.showBreaches(line)
	return nil
}

func (c *Content) noteEstimated(line *Line, estimated bool) {
	if estimated {
		c.notePast("%s is estimated where its readings have expired", line.Label())
	}
}
