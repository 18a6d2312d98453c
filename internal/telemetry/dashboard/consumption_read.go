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

const (
	// namedInNotes is how many devices a note on a page names.
	namedInNotes = 3
	// Up to fewMeters of a source, with up to detailReadings in all, are always read in detail.
	fewMeters      = 20
	detailReadings = 500_000
	// readingsAfter is how many readings after the period help to tell whether a meter is steady.
	readingsAfter = 8
)

// A measurement adds up the counters of a panel for one period.
type measurement struct {
	Consumption
	now     int64
	counter counter
	device  Stack      // the one that is being read
	share   meterShare // of that device
	shared  []float64  // by step: what is a share of a longer time without readings

	found             [findingKinds]deviceTally
	incomplete, twice deviceTally
	named             int // how many devices a note names
}

func newMeasurement(steps Steps, zone *time.Location) *measurement {
	n := steps.count()
	empty := Consumption{Steps: steps, Zone: zone, Sum: newStack(n), Doubtful: make([]bool, n), meters: make([]float64, n)}
	return &measurement{Consumption: empty, device: newStack(n), shared: make([]float64, n), named: namedInNotes}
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
	m := newMeasurement(steps, l.period.zone())
	m.now, m.Display = l.s.Now().UnixMilli(), sources[0].display
	m.counter.allResets = c.AllResets
	if l.download {
		m.named = MaxDevices
	}
	oneChannel := !slices.ContainsFunc(sources, func(s meterSource) bool { return s.display.Label != m.Display.Label })
	for i, source := range sources {
		stacks := newStacker(source, n, l.download)
		done, err := l.readPast(ctx, c, source.fleetChannel, func(ctx context.Context) error {
			return m.read(ctx, source, func(name tsdb.Name) {
				stacks.add(name.Source, m.device)
				if l.report {
					m.addTotal(source, name)
				}
				if slices.ContainsFunc(sources[:i], func(s meterSource) bool { return s.Channel == name.Channel && m.countsToo(s, name.Source) }) {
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

// addTotal keeps the total of m.device.
func (m *measurement) addTotal(source meterSource, name tsdb.Name) {
	total := math.NaN()
	if m.device.isKnown() {
		total = tidy(m.device.Total)
	}
	channel, _ := source.fleet.Channel(name) // the fleet has named it
	m.totals = append(m.totals, meterTotal{source: name.Source, name: shortName(channel.Owner()), label: source.display.Label, total: total})
}

// read calls fn after it has filled m.device with each device of a source. The first and last reading of each step
// are enough for a steady counter among many. The others are read again, in detail.
func (m *measurement) read(ctx context.Context, source meterSource, fn func(tsdb.Name)) error {
	r := tsdb.Range{Channel: source.Channel, From: m.from(), To: m.to(), Grid: m.grid}
	r.Grid.Traced, r.Grid.Rising = true, !m.counter.allResets
	r.Grid.Before, r.Grid.After = rhythmReadings, readingsAfter
	type unsteady struct {
		name              tsdb.Name
		readings, silence int64
	}
	var later []unsteady
	r.Wants = func(meter string) bool { return !source.shareOf(meter).lacks(m.from(), m.to()) }
	fleet := source.fleet.Undivided()
	err := fleet.Scan(ctx, r, func(name tsdb.Name, points []tsdb.Point) error {
		d := unsteady{name: name, silence: source.silenceOf(name, points, m.Steps)}
		for i := range points {
			d.readings += points[i].Count
		}
		m.counter.read(points, r.Grid.Step)
		if len(m.counter.samples) == 0 {
			return nil
		}
		m.counter.applyExchanges(source.exchanges[name.Source])
		tolerance := source.tolerance(d.readings)
		m.counter.steady = tolerance > 0 && source.shareOf(name.Source).hasAll(m.from(), m.to()) && m.counter.isSteady(tolerance)
		if !m.counter.steady {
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
		channel, _ := fleet.Channel(d.name) // the fleet has named it
		points, step, err := m.detail(ctx, channel, d.readings)
		if err != nil {
			return err
		}
		if len(points) > 0 { // it may have been deleted since
			m.counter.read(points, step)
			m.counter.applyExchanges(source.exchanges[d.name.Source])
			m.countDevice(source, d.name, d.silence)
			fn(d.name)
		}
	}
	return nil
}

// tolerance returns the argument of isSteady for a meter with a number of readings in the period, or 0 to read it in
// detail in any case. Only that finds a small jump within a bar, so it is done as far as the whole source can afford it.
func (s meterSource) tolerance(readings int64) float64 {
	all := int64(s.devices) * readings
	switch {
	case s.devices <= fewMeters && all <= detailReadings:
		return 0
	case !s.isLarge && all <= 10*detailReadings:
		return 1.5
	}
	return max(jumpFactor, float64(s.devices)/100) // among like meters, about a hundredth of a busy bar of their total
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
	m.share = source.shareOf(name.Source)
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
	if !m.isCovered(first, last, silence) || !m.share.hasAll(m.from(), m.to()) {
		m.incomplete.add(name.Source, 0)
	}
	m.addFindings(name)
}

// isCovered reports whether a device's readings reach over the period, apart from the report that is due next.
func (m *measurement) isCovered(first, last, silence int64) bool {
	if first > m.from()+min(silence/missedReports, m.Length.Milliseconds()/10) {
		return false
	}
	finished := m.Edges[max(m.index(m.now), 0)]
	return silence == never || last+silence >= min(m.to(), m.now) && last+time.Hour.Milliseconds() >= finished
}

// addFindings takes the findings of m.counter that reach into the period, for the notes and the marks on bars.
func (m *measurement) addFindings(name tsdb.Name) {
	var noted [findingKinds]bool
	for _, f := range m.counter.findings {
		if f.to <= m.from() || f.from >= m.to() || m.share.lacks(f.from, f.to) {
			continue
		}
		if !noted[f.kind] {
			noted[f.kind] = true
			m.found[f.kind].add(name.Source, f.at)
		}
		if !f.doubtful {
			continue
		}
		for i := max(m.index(f.from), 0); i < m.count() && m.Edges[i] < f.to; i++ {
			m.Doubtful[i] = true
		}
		isJump := f.kind == steepRise || f.kind == skippedJump
		if isJump && m.share.hasAll(f.from, f.to) && (m.Jump == nil || f.at > m.Jump.Time.UnixMilli()) {
			c := &m.counter
			i, _ := slices.BinarySearchFunc(c.samples, f.at, compareTime)
			m.Jump = &MeterExchange{Source: name.Source, Channel: name.Channel, Time: m.time(f.at)}
			m.Jump.OldReading, m.Jump.NewReading = tidy(c.shown(c.samples[i-1])), tidy(c.shown(c.samples[i]))
		}
	}
}

// spread divides what was counted between two readings among the steps, by their share of that time.
func (m *measurement) spread(from, to int64, amount float64) {
	if to <= from {
		return
	}
	for i := max(m.index(from), 0); i < m.count() && m.Edges[i] < to; i++ {
		start, end := m.Edges[i], m.Edges[i+1]
		overlap := float64(m.share.length(max(from, start), min(to, end)))
		if overlap == 0 {
			continue
		}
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
	for kind, devices := range m.found {
		note(devices, findingNotes[kind])
	}
	note(m.incomplete, "readings cover only part of the time for %s")
	if prefix == "" {
		note(m.twice, "the total counts %s more than once; choose sources that share no devices")
	}
}
