package dashboard

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const minuteMillis = 60_000

// reports stores readings of the channel power of a device that meter has created.
func (w *world) reports(typ string, samples []sample) {
	readings := make([]tsdb.Reading, len(samples))
	for i, s := range samples {
		readings[i] = tsdb.Reading{Name: tsdb.Name{Source: typ + ":1", Channel: "power"}, Time: s.at, Value: s.value}
	}
	require.Value(w.History.Store.Append(w.t.Context(), w.org, readings, nil))
}

// state has a type state how often it reports a channel.
func (w *world) state(typ, channel, unit, reports string) {
	displays := map[string]history.Display{channel: {Unit: unit, Meaning: &reading.Meaning{Reports: reports}}}
	require.OK(w.t, w.History.SetTypeDisplays(w.t.Context(), w.owner, w.org, typ, displays))
}

func (w *world) preview(p Panel) *View {
	return require.Value(w.Preview(w.t.Context(), w.owner, w.org, Definition{Name: "Test", Panels: []Panel{p}}, ""))
}

func (w *world) during(period Period, p Panel) Content {
	return require.Value(w.preview(p).Load(w.t.Context(), period))[0]
}

func (w *world) near(got, want float64, what ...any) {
	w.t.Helper()
	if math.IsNaN(got) || math.Abs(got-want) > 1e-6*(1+math.Abs(want)) {
		w.t.Fatalf("%v: got %v, want %v", what, got, want)
	}
}

// A modelDevice is what a device has really measured, in one unit.
type modelDevice struct {
	every   int64 // milliseconds; 0: on change
	samples []sample
}

// valuesBefore returns the last value before a time of each device that is not silent. It is not sure
// while one is about to become so.
func valuesBefore(fleet []modelDevice, at int64) (values []float64, sure bool) {
	for _, d := range fleet {
		last := d.samples[d.lastBefore(at)]
		if age := at - last.at; d.every == 0 || age <= d.every*7/2 {
			values = append(values, last.value)
		} else if age <= 5*d.every+5*minuteMillis {
			return nil, false
		}
	}
	return values, true
}

// lastBefore returns the index of the last sample before a time.
func (d modelDevice) lastBefore(at int64) int {
	i, _ := slices.BinarySearchFunc(d.samples, at, func(s sample, at int64) int { return cmp.Compare(s.at, at) })
	return i - 1
}

// holdsUntil returns the earliest and the latest time at which a sample may cease to count. Before a silence it holds
// for one interval, which is known only as well as the device keeps to it.
func (d modelDevice) holdsUntil(i int) (earliest, latest int64) {
	at, next := d.samples[i].at, time.Now().UnixMilli()
	if i+1 < len(d.samples) {
		next = d.samples[i+1].at
	}
	switch pause := next - at; {
	case d.every == 0 || pause <= d.every*7/2:
		return next, next
	case pause <= 5*d.every+5*minuteMillis: // it may be silent by now
		return at + d.every*9/10, next
	}
	return at + d.every*9/10, at + d.every*11/10
}

// A part is the value of a device in a minute, with the least and the greatest share of that minute that it covers.
type part struct {
	value  float64
	shares [2]float64
}

func (d modelDevice) partOf(minute int64) part {
	i := d.lastBefore(minute + minuteMillis)
	from := max(d.samples[i].at, minute)
	if before, _ := d.holdsUntil(i - 1); before >= from {
		from = minute // it is not back from an outage
	}
	share := func(until int64) float64 { return float64(max(min(until, minute+minuteMillis)-from, 0)) / minuteMillis }
	earliest, latest := d.holdsUntil(i)
	return part{d.samples[i].value, [2]float64{share(earliest), share(latest)}}
}

// boundsOf returns the lowest and the highest result of combining some parts. Those are the same unless a share is uncertain.
// The result only rises or only falls with each share, so it is enough to try their extremes.
func boundsOf(how string, parts []part, byTime bool) (lowest, highest float64) {
	if i := slices.IndexFunc(parts, func(p part) bool { return p.shares[0] != p.shares[1] }); i >= 0 {
		least, most := slices.Clone(parts), slices.Clone(parts)
		least[i].shares[1], most[i].shares[0] = parts[i].shares[0], parts[i].shares[1]
		a, b := boundsOf(how, least, byTime)
		c, d := boundsOf(how, most, byTime)
		return min(a, c), max(b, d)
	}
	var values []float64
	var integral, shares float64
	for _, p := range parts {
		if p.shares[0] > 0 {
			values, integral, shares = append(values, p.value), integral+p.value*p.shares[0], shares+p.shares[0]
		}
	}
	switch {
	case byTime && how == Sum:
		return integral, integral
	case byTime && how == Mean:
		return integral / shares, integral / shares
	}
	return plainCombination(how, values), plainCombination(how, values)
}

// randomPowerFleet has uneven rhythms, four units, outages, and devices that have stopped.
func (w *world) randomPowerFleet(random *rand.Rand) (fleet []modelDevice) {
	for i, minutes := range []int64{2, 2, 3, 5, 7, 15, 15, 45, 360, 1440, 90} {
		typ, exponent := fmt.Sprint("t", i), random.IntN(4)
		unit := []string{"mW", "W", "kW", "MW"}[exponent]
		w.meter(typ, unit)
		d := modelDevice{every: minutes * minuteMillis}
		outage, length := w.minute(random.IntN(400)-50).UnixMilli(), []int64{0, 20, 1000}[i%3]*d.every
		var sent []sample
		for at := w.start.UnixMilli() - 60*d.every; at < w.minute(500).UnixMilli(); at += d.every*9/10 + random.Int64N(d.every/5) {
			if at < outage || at >= outage+length {
				watts := random.NormFloat64() * 1000
				d.samples = append(d.samples, sample{at, watts})
				sent = append(sent, sample{at, watts / math.Pow10(3*exponent-3)})
			}
		}
		w.reports(typ, sent)
		if i == 5 && random.IntN(2) == 0 {
			w.state(typ, "power", unit, reading.OnChange)
			require.OK(w.t, w.History.Store.Flush(w.t.Context(), w.org))
			d.every = 0
		}
		fleet = append(fleet, d)
	}
	return fleet
}

func plainCombination(how string, values []float64) float64 {
	sum, n := 0.0, float64(len(values))
	for _, v := range values {
		sum += v
	}
	return map[string]float64{Sum: sum, Mean: sum / n, Min: slices.Min(values), Max: slices.Max(values), Count: n}[how]
}

func TestCombinedValuesAgainstAReference(t *testing.T) {
	for seed := range uint64(4) {
		w := newWorld(t)
		fleet := w.randomPowerFleet(rand.New(rand.NewPCG(70, seed)))
		for _, how := range []string{Sum, Mean, Min, Max, Count} {
			p := power(KindSeries, how)
			p.Unit = "W"
			line, exact := w.show(p).Lines[0], 0
			w.equal(line.Points[0].At().Equal(w.start), "true")
			for _, point := range line.Points {
				var parts []part
				for _, d := range fleet {
					parts = append(parts, d.partOf(point.Time))
				}
				onChange := fleet[5].every == 0
				if onChange && (how == Min || how == Max) { // its earlier value held at the start of the minute
					parts = append(parts, fleet[5].partOf(point.Time-minuteMillis))
				}
				lowest, highest := boundsOf(how, parts, !onChange)
				w.near(point.Mean(), min(max(point.Mean(), lowest), highest), seed, how, point.At().Sub(w.start))
				if lowest == highest {
					exact++
				}
			}
			w.equal(exact > 100, "true")
			if values, sure := valuesBefore(fleet, line.Last.Time+1); sure {
				w.near(line.Last.Mean(), plainCombination(how, values), seed, how, "latest")
			}
		}
	}
}

// randomMeters have uneven rhythms, three units, outages, resets and faulty readings. Their models never fall, and are in kWh.
func (w *world) randomMeters(random *rand.Rand, p Period) (fleet []modelDevice) {
	for i, minutes := range []int64{5, 15, 15, 20, 60, 200, 1440, 5, 10, 30, 45, 90} {
		typ, exponent := fmt.Sprint("t", i), random.IntN(3)
		w.meter(typ, []string{"Wh", "kWh", "MWh"}[exponent])
		d := modelDevice{every: minutes * minuteMillis}
		var sent []sample
		total, shown := 0.0, 1e5*random.Float64()
		for at := p.From.Add(-2 * oneDay).UnixMilli(); at < p.To.UnixMilli(); {
			pause, event := d.every/2+random.Int64N(d.every), -1
			if len(sent)%50 == 30 {
				event = random.IntN(5)
			}
			switch event {
			case 0:
				pause *= 100
			case 1:
				shown = 0
			case 2, 3:
				sent = append(sent, sample{at + pause/2, []float64{0, 1 << 40}[event-2]})
			}
			used := (1 + random.Float64()) * float64(pause) / (60 * minuteMillis)
			at, total, shown = at+pause, total+used, shown+used
			d.samples = append(d.samples, sample{at, total})
			sent = append(sent, sample{at, shown / math.Pow10(3*exponent-3)})
		}
		w.reports(typ, sent)
		fleet = append(fleet, d)
	}
	return fleet
}

// totalAt interpolates what all meters had counted at a time.
func totalAt(fleet []modelDevice, at int64) (total float64) {
	for _, d := range fleet {
		i := slices.IndexFunc(d.samples, func(s sample) bool { return s.at >= at })
		a, b := d.samples[i-1], d.samples[i]
		total += a.value + (b.value-a.value)*float64(at-a.at)/float64(b.at-a.at)
	}
	return total
}

func TestConsumptionAgainstAReference(t *testing.T) {
	for seed, name := range []string{"Europe/Berlin", "Asia/Kolkata", "America/New_York"} {
		w, zone := newWorld(t), require.Value(zones.Load(name))
		period := Period{From: time.Date(2025, 10, 24, 0, 0, 0, 0, zone), To: time.Date(2025, 11, 4, 0, 0, 0, 0, zone)}
		fleet := w.randomMeters(rand.New(rand.NewPCG(70, uint64(seed))), period)
		check := func(step string, next func(time.Time) time.Time) {
			p := power(KindConsumption, "")
			p.Unit, p.Step = "kWh", step
			c, at := w.during(period, p).Consumption, period.From
			for _, got := range c.Sum.Amounts {
				w.near(got, totalAt(fleet, next(at).UnixMilli())-totalAt(fleet, at.UnixMilli()), step, at)
				at = next(at)
			}
			w.equal([]any{at.Equal(period.To), len(c.Stacks), c.Stacks[10].Name}, "[true 11 2 others]")
		}
		for range 2 {
			check(Hour, func(at time.Time) time.Time { return at.Add(time.Hour) })
			check(Day, func(at time.Time) time.Time { return at.AddDate(0, 0, 1) })
			require.OK(t, w.History.Store.Expire(t.Context(), w.org, tsdb.Retention{Raw: 4, Minutes: 90, Hours: 90, Days: 90}, period.To))
		}
		// Hours and days no longer have each reading, so these very faulty meters are estimated.
		for i, hours := range []int64{900, 1} {
			tolerance := []float64{0.01, 0.1}[i]
			require.OK(t, w.History.Store.Expire(t.Context(), w.org, tsdb.Retention{Raw: 1, Minutes: 1, Hours: hours, Days: 900}, period.To))
			p := power(KindConsumption, Sum)
			p.Unit = "kWh"
			c, want := w.during(period, p), totalAt(fleet, period.To.UnixMilli())-totalAt(fleet, period.From.UnixMilli())
			if off := c.Consumption.Sum.Total/want - 1; math.Abs(off) > tolerance {
				t.Errorf("%s, hours kept for %d days: the total is off by %v; %v", name, hours, off, c.PastNotes)
			}
		}
	}
}
