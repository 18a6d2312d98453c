package dashboard

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// namedInNotes is how many devices a note on a page names.
const namedInNotes = 3

// A measurement adds up the counters of a panel for one period.
type measurement struct {
	Consumption
	now     int64
	counter counter
	device  Stack     // the one that is being read
	shared  []float64 // by step: what is a share of a longer time without readings

	reset, faulty, incomplete, vague, twice deviceTally
	named                                   int // how many devices a note names
}

// A deviceTally counts the devices that a note is about.
type deviceTally struct {
	count int
	first []deviceEvent // by name, up to MaxDevices
}

// A deviceEvent has the first time at which something happened to a device, or 0.
type deviceEvent struct {
	source string
	at     int64
}

func (t *deviceTally) add(source string, at int64) {
	t.count++
	i, _ := slices.BinarySearchFunc(t.first, source, func(e deviceEvent, name string) int { return strings.Compare(e.source, name) })
	t.first = slices.Insert(t.first, i, deviceEvent{source, at})[:min(t.count, MaxDevices)]
}

// measure reads the sources, or notes why it returns nil: a total that lacks one of them would be wrong.
func (l *loader) measure(ctx context.Context, c *Content, sources []meterSource, steps Steps) (*measurement, error) {
	n := steps.count()
	m := &measurement{now: l.s.Now().UnixMilli(), counter: counter{allResets: c.AllResets}, device: newStack(n), shared: make([]float64, n)}
	m.Consumption = Consumption{Steps: steps, Zone: l.period.zone(), Display: sources[0].display, Sum: newStack(n), meters: make([]float64, n)}
	m.named = namedInNotes
	if l.download {
		m.named = MaxDevices
	}
	oneChannel := !slices.ContainsFunc(sources, func(s meterSource) bool { return s.display.Label != m.Display.Label })
	for i, source := range sources {
		stacks := newStacker(source, n, l.download)
		done, err := l.readPast(ctx, c, source.fleetChannel, func(ctx context.Context) error {
			return m.read(ctx, source, func(name tsdb.Name) {
				stacks.add(name.Source, m.device)
				if slices.ContainsFunc(sources[:i], func(s meterSource) bool { return s.Channel == name.Channel && s.fleet.Has(name.Source) }) {
					m.twice.add(name.Source, 0)
				}
			})
		})
		if !done {
			return nil, err
		}
		m.Stacks = append(m.Stacks, stacks.result(oneChannel)...)
	}
	return m, nil
}

// read calls fn after it has filled m.device with each device of a source. The first and last reading of each step
// are enough for a counter that only rises. The others are read again, in detail.
func (m *measurement) read(ctx context.Context, source meterSource, fn func(tsdb.Name)) error {
	r := tsdb.Range{Channel: source.Channel, From: m.from(), To: m.to(), Grid: m.grid}
	r.Grid.Traced, r.Grid.Rising = true, !m.counter.allResets
	r.Grid.Before, r.Grid.After = rhythmReadings, nearRises
	type doubtful struct {
		name              tsdb.Name
		readings, silence int64
	}
	var later []doubtful
	err := source.fleet.Scan(ctx, r, func(name tsdb.Name, points []tsdb.Point) error {
		d := doubtful{name: name, silence: source.silenceOf(name, points, m.Steps)}
		for i := range points {
			d.readings += points[i].Count
		}
		m.counter.read(points, r.Grid.Step)
		if !m.counter.isSteady() {
			later = append(later, d)
			return nil
		}
		m.countDevice(source, name, d.silence)
		fn(name)
		return nil
	})
	if err != nil {
		return err
	}
	for _, d := range later {
		channel, _ := source.fleet.Channel(d.name) // the fleet has named it
		points, step, err := m.detail(ctx, channel, d.readings)
		if err != nil {
			return err
		}
		if len(points) > 0 { // it may have been deleted since
			m.counter.read(points, step)
			m.countDevice(source, d.name, d.silence)
			fn(d.name)
		}
	}
	return nil
}

// detail reads a counter with a number of readings in the period. The time around that is read
// too, so that a day is judged the same whether it is shown alone or in its month.
func (m *measurement) detail(ctx context.Context, channel history.Channel, readings int64) (all []tsdb.Point, step int64, err error) {
	margin, minute := 2*oneDay.Milliseconds(), time.Minute.Milliseconds()
	step = 1
	if readings >= history.MaxPoints/2 { // more may have come since they were counted
		step = Period{From: m.time(m.from()), To: m.time(m.to())}.shortestStep(1).Milliseconds()
	}
	for _, r := range []tsdb.Range{
		{From: m.from() - margin, To: m.from(), Grid: tsdb.Grid{Step: max(step, minute), Before: contextReadings}},
		{From: m.from(), To: m.to(), Grid: tsdb.Grid{Step: step}},
		{From: m.to(), To: m.to() + margin, Grid: tsdb.Grid{Step: max(step, minute), After: contextReadings}},
	} {
		r.Grid.Origin, r.Grid.Traced = m.from(), true
		points, err := channel.Aggregate(ctx, r.From, r.To, r.Grid)
		if err != nil {
			return nil, 0, err
		}
		all = append(all, points...)
	}
	return all, step, nil
}

// countDevice fills m.device from m.counter.
func (m *measurement) countDevice(source meterSource, name tsdb.Name, silence int64) {
	m.device.Total = 0
	for i := range m.device.Amounts {
		m.device.Amounts[i] = math.NaN()
	}
	factor := source.conversion(source.units.Of(name.Source)).Apply(1)
	m.counter.each(func(from, to int64, amount float64) {
		if silence == never { // it would have reported an earlier change
			m.spread(from, to, 0)
			from = to - 1
		}
		m.spread(from, to, amount*factor)
	})
	first, last := m.counter.samples[0].at, m.counter.samples[len(m.counter.samples)-1].at
	if silence == never {
		m.spread(last, m.now, 0)
	}
	if !m.isCovered(first, last, silence) {
		m.incomplete.add(name.Source, 0)
	}
	m.tally(&m.vague, name, m.counter.vague)
	m.tally(&m.reset, name, m.counter.resets)
	m.tally(&m.faulty, name, m.counter.faulty)
}

// isCovered reports whether a device's readings reach over the period, apart from the report that is due next.
func (m *measurement) isCovered(first, last, silence int64) bool {
	if first > m.from()+min(silence/missedReports, m.Length.Milliseconds()/10) {
		return false
	}
	finished := m.Edges[max(m.index(m.now), 0)]
	return silence == never || last+silence >= min(m.to(), m.now) && last+time.Hour.Milliseconds() >= finished
}

func (m *measurement) tally(t *deviceTally, name tsdb.Name, times []int64) {
	if i := slices.IndexFunc(times, func(at int64) bool { return m.from() < at && at <= m.to() }); i >= 0 {
		t.add(name.Source, times[i])
	}
}

// spread divides what was counted between two readings among the steps, by their share of that time.
func (m *measurement) spread(from, to int64, amount float64) {
	if to <= from {
		return
	}
	for i := max(m.index(from), 0); i < m.count() && m.Edges[i] < to; i++ {
		start, end := m.Edges[i], m.Edges[i+1]
		overlap := float64(min(to, end) - max(from, start))
		share := amount * (overlap / float64(to-from))
		m.meters[i] += overlap / float64(end-start)
		m.device.add(i, share)
		if to-from > (end-start)*3/2 {
			m.shared[i] += share
		}
	}
}

// result returns nil if nothing is known of the period.
func (m *measurement) result() *Consumption {
	tellTypesApart(m.Stacks, func(s *Stack) (*string, string) { return &s.Name, s.source })
	for i := range m.Stacks {
		m.Sum.addAll(m.Stacks[i])
		m.Stacks[i].tidy()
	}
	m.Sum.tidy()
	for i, amount := range m.Sum.Amounts {
		m.Estimated = append(m.Estimated, m.shared[i] > amount/100)
	}
	if !m.Sum.isKnown() {
		return nil
	}
	return &m.Consumption
}

// explain notes what was guessed, and what is missing. Each note starts with prefix.
func (m *measurement) explain(c *Content, prefix string) {
	note := func(t deviceTally, format string) {
		if t.count == 0 {
			return
		}
		var names []string
		for _, e := range t.first[:min(len(t.first), m.named)] {
			if e.at != 0 {
				e.source += m.time(e.at).Format(" (2 Jan 15:04)")
			}
			names = append(names, e.source)
		}
		devices := strings.Join(names, ", ")
		if t.count > len(names) {
			devices += " and " + counted(t.count-len(names), "other")
		}
		c.notePast(prefix+format, devices)
	}
	note(m.incomplete, "readings cover only part of the time for %s")
	note(m.faulty, "a jump that seems to be a fault or a new meter is not counted for %s")
	note(m.vague, "falls are estimated from aggregates for %s")
	if !c.AllResets {
		note(m.reset, "a fall is taken for a reset to 0 for %s")
	}
	if prefix == "" {
		note(m.twice, "the total counts %s more than once; choose sources that share no devices")
	}
}
