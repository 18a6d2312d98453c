package figure

import (
	"context"
	"math"
	"slices"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/rhythm"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// readAmounts is Read for the devices with amounts, which are added up. Each counts in the step that has its time.
func (m *Meter) readAmounts(ctx context.Context, all Meters, stated rhythm.Statement, fn func(tsdb.Name)) error {
	r := tsdb.Range{Channel: all.Channel, From: m.From(), To: m.To(), Grid: m.Grid}
	r.Grid.ByTime = &tsdb.Weighing{Stated: stated, Until: m.Now, Detail: DetailFor(all.Count), Dense: true}
	r.Grid.Traced, r.Grid.Before, r.Grid.After = true, describedReadings, describedReadings // to tell amounts from a counter
	r.Wants = func(source string) bool {
		d, _ := all.Describe(source)
		return d.IsInstant() && d.Statement() == stated
	}
	return all.Fleet.Scan(ctx, r, func(name tsdb.Name, points []tsdb.Point) error {
		m.start(all, name, stated.Silence)
		m.addAmounts(all, name, points)
		fn(name)
		return nil
	})
}

func (m *Meter) addAmounts(all Meters, name tsdb.Name, points []tsdb.Point) {
	d, conversion := all.Describe(name.Source)
	before, within, _ := tsdb.SplitOutside(points, m.From())
	if d.Kind == reading.KindAmount && movesOf(points).onlyRise() {
		m.contradict(NoAmount)
		return
	}
	first, latest := rhythm.Forever, -1 // latest is the last step with an amount
	for i := range within {
		p := &within[i]
		step := m.Index(p.Time)
		if step < 0 || step >= m.Count() {
			continue
		}
		switch {
		case p.Count > 0:
			m.add(step, conversion.Apply(p.Sum))
			latest = step
			if p.Count == 1 && d.Kind == reading.KindAmount && 2*intervalAt(points, len(before)+i) > 3*(m.Edges[step+1]-m.Edges[step]) {
				m.Spread[step] = m.Amounts[step] // its interval is longer than the step
			}
		case p.Weight != nil && p.Weight.Quiet:
			m.add(step, 0)
		case latest >= 0 && p.Weight != nil && 2*p.Weight.Covered > p.Weight.End-p.Time:
			m.Spread[latest] = m.Amounts[latest] // its interval is longer than a step
		}
		if p.Weight != nil {
			m.Covered[step] += float64(p.Weight.Covered) / float64(m.Edges[step+1]-m.Edges[step])
		}
		first = min(first, p.Time)
	}
	for i := range m.Finished(m.Now) {
		start, end := m.Edges[i], m.Edges[i+1]
		if own := m.Share.Length(start, end); own > 0 && d.Kind == reading.KindAmount {
			lacks := IsPartial(m.Covered[i] * float64(end-start) / float64(own))
			m.Incomplete = m.Incomplete || lacks
			m.Doubtful[i] = lacks && !math.IsNaN(m.Amounts[i]) // unlike a counter, it never makes up for a missing reading
		}
	}
	for change, found := all.Changes.After(name.Source, first); found; change, found = all.Changes.After(name.Source, change.At) {
		m.markDoubtful(first, change.At)
		m.Changes = append(m.Changes, change)
	}
}

// intervalAt returns the time between the amounts around one of some traced points, if the two nearest intervals agree, and otherwise 0.
func intervalAt(points []tsdb.Point, index int) int64 {
	var times []int64
	add := func(p *tsdb.Point) {
		if p.Count > 0 {
			first, _ := timesOf(p)
			times = append(times, first)
		}
	}
	for i := index; i >= 0 && len(times) < 3; i-- {
		add(&points[i])
	}
	slices.Reverse(times)
	for i := index + 1; i < len(points) && len(times) < 3; i++ {
		add(&points[i])
	}
	if len(times) < 3 || !rhythm.AreSimilar(times[1]-times[0], times[2]-times[1]) {
		return 0
	}
	return times[2] - times[1]
}
