package dashboard

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func lineNames(c Content) (names []string) {
	for _, line := range c.Lines {
		names = append(names, line.Name)
	}
	return names
}

// means returns the values of a line, without repeats.
func means(line Line) (all []float64) {
	for _, p := range line.Points {
		all = append(all, p.Mean())
	}
	return slices.Compact(all)
}

func TestLabelsUnitsAndNames(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	w.record("cold-2", "t", 0, 4.26)
	w.record("cold-10", "t", 0, 9)
	w.record("cold-2", "load_percent", 0, 40)
	displays := map[string]history.Display{"t": {Label: "Temperature", Unit: "°C", Decimals: new(1)}}
	require.OK(t, w.History.SetTypeDisplays(ctx, w.owner, w.org, "fridge", displays))
	w.refused(w.History.SetTypeDisplays(ctx, w.key("viewer"), w.org, "fridge", displays), errs.Denied, "type:write")
	w.refused(w.History.SetTypeDisplays(ctx, w.key("manager", "acme"), w.org, "fridge", displays), errs.Denied, "")
	w.refused(w.History.SetTypeDisplays(ctx, w.owner, w.org, "freezer", displays), errs.NotFound, "freezer")

	ofType, load := PanelSource{Type: "fridge", Channel: "t"}, PanelSource{Device: "cold-2", Channel: "load_percent"}
	p := panelOf(KindSeries, ofType)
	p.Thresholds = []Threshold{{Above: new(5.0), Level: Warning}, {Above: new(8.0), Level: Critical}}
	c := w.show(p)
	w.equal(lineNames(c), "[cold-2 cold-10]")
	w.equal([]string{c.Lines[0].Display.Text(*c.Lines[0].Last), c.Lines[0].Level, c.Lines[1].Level}, "[4.3 °C  critical]")
	w.equal(lineNames(w.show(panelOf(KindSeries, PanelSource{Device: "cold-2", Channel: "t"}, load))), "[Temperature load_percent]")
	w.equal(lineNames(w.show(panelOf(KindSeries, ofType, load))), "[cold-2 · Temperature cold-10 · Temperature cold-2 · load_percent]")

	// A device that is created later appears without a change to the dashboard.
	w.fridge("cold-4")
	w.record("cold-4", "t", 0, 1)
	w.equal(lineNames(w.show(p)), "[cold-2 cold-4 cold-10]")
}

func TestPanelsSayWhatIsMissing(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "celsius", 0, 4)
	definition := Definition{Name: "Typos", Panels: []Panel{
		panelOf(KindValue, PanelSource{Device: "cold-2", Channel: "celcius"}),
		panelOf(KindValue, PanelSource{Device: "cold2", Channel: "celsius"}, PanelSource{Device: "cold-2", Channel: "celsius"}),
		panelOf(KindTable, PanelSource{Type: "frige"}),
		panelOf(KindMap, PanelSource{Group: "acme"}),
	}}
	warnings := require.Value(w.Warnings(t.Context(), w.owner, w.org, definition))
	w.equal(warnings[:3], `[panel 1: no readings of "celcius" yet panel 2: there is no device cold2 panel 3: there are no devices of type frige]`)
	w.equal(warnings[3][:41], "panel 4: 2 of 2 devices have no valid pos")

	w.record("cold-3", "mode", 0, "idle")
	require.OK(t, w.Devices.DeleteDevice(t.Context(), w.owner, w.org, "fridge", "cold-3"))
	notes := w.show(panelOf(KindSeries, PanelSource{Device: "fridge:cold-3", Channel: "mode"})).Notes
	w.equal(notes, "[the device fridge:cold-3 has been deleted mode holds a text; show it as a timeline or a value]")
}

func TestOutagesAreGaps(t *testing.T) {
	w := newWorld(t)
	steady := slices.Repeat([]any{4}, 20)
	w.record("cold-2", "celsius", 0, steady...)
	w.record("cold-2", "celsius", 100, steady...)
	for i := range 10 {
		w.record("cold-3", "celsius", 45*i, 4)
	}
	lines := w.show(panelOf(KindSeries, allFridges)).Lines
	w.equal([]int64{lines[0].MaxGap() / 60_000, lines[1].MaxGap() / 60_000}, "[1 67]")
	w.equal([]any{w.gapEnds(lines[0]), w.gapEnds(lines[1])}, "[[100] []]")
}

// gapEnds returns the minutes at which a line continues after a gap.
func (w *world) gapEnds(line Line) (minutes []float64) {
	for i, p := range line.Points {
		if line.FollowsGap(i) {
			minutes = append(minutes, p.At().Sub(w.start).Minutes())
		}
	}
	return minutes
}

func TestASlowRhythmHidesNoShorterOutage(t *testing.T) {
	w := newWorld(t)
	for i := range 6 {
		w.record("cold-2", "celsius", 45*i, 4)
	}
	steady := slices.Repeat([]any{4}, 40)
	w.record("cold-2", "celsius", 270, steady...)
	w.record("cold-2", "celsius", 340, steady...)
	w.equal(w.gapEnds(w.show(panelOf(KindSeries, allFridges)).Lines[0]), "[340]")
}

func TestACombinedLineHasTheKindOfMostDevices(t *testing.T) {
	w := newWorld(t)
	w.state("fridge", "energy", "kWh", "")
	w.record("cold-10", "energy", 0, 5, 5, 5) // the first by name is idle
	for _, id := range []string{"cold-2", "cold-3"} {
		w.record(id, "energy", 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
	}
	sum := panelOf(KindSeries, PanelSource{Channel: "energy", Combine: Sum})
	w.equal(w.show(sum).Lines[0].Description.String(), "counter (assumed)")

	// What another type states goes before any assumption.
	w.record("cold-10", "power", 0, 5, 6)
	w.meter("meter", "", 1, 2)
	amounts := map[string]history.Display{"power": {Meaning: &reading.Meaning{Kind: reading.KindAmount}}}
	require.OK(t, w.History.SetTypeDisplays(t.Context(), w.owner, w.org, "meter", amounts))
	w.equal(w.show(power(KindSeries, Sum)).Lines[0].IsSums(), "true")
}

func TestCombining(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "celsius", 0, 1, nil, 2, nil, 3)
	w.record("cold-10", "celsius", 1, 10, nil, 20)
	combined := func(how string) Line {
		return w.show(panelOf(KindSeries, PanelSource{Type: "fridge", Channel: "celsius", Combine: how})).Lines[0]
	}
	w.equal(means(combined(Sum)), "[1 11 12 22 23]") // no dip between the reports of one device
	w.equal(means(combined(Mean)), "[1 5.5 6 11 11.5]")
	w.equal([]float64{combined(Min).Last.Mean(), combined(Max).Last.Mean()}, "[3 20]")

	w.record("cold-2", "celsius", 200, 5)
	sum := combined(Sum)
	w.equal([]any{sum.Last.Mean(), sum.Origin, means(sum)[5]}, "[5 Sum of 1, 1 silent 5]")
	w.record("cold-3", "celsius", 200, "err")
	c := w.show(panelOf(KindSeries, PanelSource{Group: "acme", Channel: "celsius", Combine: Sum}, PanelSource{Channel: "celsius", Combine: Max}))
	w.equal(c.PastNotes, "[at times the sum lacks up to 1 of 2 devices, which were silent]")
	w.equal(c.Lines[1].Origin, "Highest of 1, 1 silent, 1 not a number")
}

// states returns the timeline of cold-2's channel. A slot is half a minute.
func (w *world) states(channel string, thresholds ...Threshold) (all []string) {
	p := Panel{Kind: KindTimeline, Thresholds: thresholds, Sources: []PanelSource{{Device: "cold-2", Channel: channel}}}
	for _, state := range w.show(p).Lines[0].States {
		all = append(all, fmt.Sprint(state.Name, state.Spans))
	}
	return all
}

func TestTimeline(t *testing.T) {
	w := newWorld(t)
	// A state that began days before the period fills it from the start, and the last one lasts.
	w.record("cold-2", "mode", -5000, "idle")
	w.equal(w.states("mode"), "[idle[{0 1000}]]")
	w.record("cold-2", "mode", 100, "cooling")
	w.equal(w.states("mode"), "[idle[{0 200}] cooling[{200 1000}]]")

	// A device that repeats its state has none while it is silent.
	w.record("cold-2", "door", 0, 0, 0, 0, 0, 0, 1, 0, 0)
	w.record("cold-2", "door", 100, 0, 0, 0, 0)
	w.equal(w.states("door"), "[0[{0 10} {12 16} {200 208}] 1[{10 12}]]")

	w.record("cold-2", "celsius", 0, 4, 9)
	w.equal(w.states("celsius", Threshold{Above: new(8.0), Level: Critical}), "[normal[{0 2}] critical[{2 4}]]") // a measurement does not hold for ever

	for i := range 50 {
		w.record("cold-2", "count", i, i)
	}
	w.record("cold-2", "count", 50, "err")
	states := w.states("count")
	w.equal([]any{len(states), states[0], states[1][:16]}, "[2 err[{100 102}] a number[{0 2} {]")
}

func TestTimelineOfManyShortStops(t *testing.T) {
	w := newWorld(t)
	w.start = w.start.Add(-7 * oneDay)
	for minute := 0; minute < 10_000; minute += 10 { // a slot is ten minutes
		w.record("cold-2", "mode", minute, "fault", "run")
		w.record("cold-3", "mode", minute, "run", nil, nil, nil, nil, "idle", nil, nil, "fault")
	}
	w.record("cold-10", "mode", 0, "run")
	w.record("cold-10", "mode", 5002, "fault", "run")
	c := w.during(Period{From: w.start, To: w.minute(10_000)}, panelOf(KindTimeline, PanelSource{Channel: "mode"}))
	var drawn []string
	for _, line := range c.Lines {
		for _, state := range line.States {
			var slots float64
			for _, span := range state.Spans {
				slots += float64(span.To - span.From)
			}
			for _, share := range state.Shares {
				slots += float64(share.To-share.From) * (share.Bottom - share.Top)
			}
			drawn = append(drawn, fmt.Sprintf("%s=%.0f", state.Name, slots))
		}
	}
	w.equal(drawn, "[fault=100 run=900 run=500 idle=300 fault=200 run=1000 fault=1]")
}

func TestTimelineOfExpiredReadings(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "state", -5000, 1)
	w.record("cold-2", "state", 100, 3)
	w.record("cold-2", "state", 110, 2)
	for _, minutes := range []int64{100, 1} { // minutes are left, then hours
		keep := tsdb.Retention{Raw: 1, Minutes: minutes, Hours: 100, Days: 100}
		require.OK(t, w.History.Store.Expire(t.Context(), w.org, keep, time.Now().AddDate(0, 0, 5)))
		w.equal(w.states("state"), "[1[{0 200}] 3[{200 220}] 2[{220 1000}]]")
	}
	c := w.show(panelOf(KindTimeline, PanelSource{Device: "cold-2", Channel: "state"}))
	w.equal(len(c.PastNotes), "1")
}

// https://github.com/united-manufacturing-hub/united-manufacturing-hub/issues/34
func TestTimelineBeginsWithAnOldText(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "mode", -400*24*60, "down")
	w.equal(w.states("mode"), "[down[{0 1000}]]")
	w.record("cold-2", "mode", 100, "run")
	w.equal(w.states("mode"), "[down[{0 200}] run[{200 1000}]]")
}

func TestTimelineEndsNow(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "mode", 0, "idle")
	w.Now = func() time.Time { return w.minute(250) }
	w.equal(w.states("mode"), "[idle[{0 500}]]")
}

func TestPositions(t *testing.T) {
	w := newWorld(t)
	for _, id := range []string{"cold-2", "cold-3"} {
		location := mgmt.Location{Place: mgmt.Place{Latitude: 1, Longitude: 2}}
		require.Value(w.Manage.SetLocation(t.Context(), w.owner, mgmt.Name{Org: w.org, Type: "fridge", ID: id}, location))
	}
	for id, degrees := range map[string][2]int{"cold-2": {53, 8}, "cold-3": {0, 0}, "cold-10": {5308, 880}} {
		w.record(id, "lat", 0, degrees[0])
		w.record(id, "lon", 0, degrees[1])
	}
	c := w.show(panelOf(KindMap, PanelSource{Type: "fridge"}))
	w.equal([]any{len(c.Rows), c.Rows[0].Place.Latitude, c.Rows[1].Place.Latitude, len(c.Notes)}, "[2 53 1 2]")
}

func TestDashboardOfAType(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	for channel, value := range map[string]any{"in.celsius": 4, "out.celsius": 20, "rpm": 900, "door": 1, "mode": "idle", "lat": 53, "lon": 8} {
		w.record("cold-3", channel, 0, value)
	}
	kinds := func(device string) (all []string) {
		for _, p := range require.Value(w.OpenType(ctx, w.owner, w.org, "fridge", device)).Definition.Panels {
			all = append(all, fmt.Sprintf("%s:%d/%d", p.Kind, len(p.Sources), p.Width))
		}
		return all
	}
	w.equal(kinds("cold-3"), "[value:1/4 value:1/4 value:1/4 value:1/6 value:1/6 series:2/6 series:1/6 timeline:2/12 map:0/12]")
	w.equal(kinds(""), "[]") // cold-2 has sent nothing

	rangeAfter := func(minutes int) string {
		w.Now = func() time.Time { return w.minute(minutes) }
		return require.Value(w.OpenType(ctx, w.owner, w.org, "fridge", "cold-3")).Definition.Range
	}
	w.equal([]string{rangeAfter(10), rangeAfter(120), rangeAfter(3000)}, "[15m 6h 7d]")

	own := Definition{Name: "Fridge", Type: "fridge", Panels: []Panel{panelOf(KindGauge, PanelSource{Channel: "rpm"})}}
	require.Value(w.Create(ctx, w.owner, w.org, own, Sharing{}))
	w.equal(len(kinds("cold-3")), "9")
	require.Value(w.Create(ctx, w.owner, w.org, own, everybody))
	w.record("cold-10", "rpm", 0, 1200)
	w.equal(w.summary(require.Value(w.OpenType(ctx, w.owner, w.org, "fridge", "fridge:cold-3"))), "cold-3=900")
	w.equal(w.summary(require.Value(w.OpenType(ctx, w.owner, w.org, "fridge", "cold-10"))), "cold-10=1,200")
}

func TestLargeFleetInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	w := newWorld(t)
	var ids []string
	for i := range MaxDevices + 10 {
		ids = append(ids, fmt.Sprint("many-", i))
		w.fridge(ids[i])
		w.record(ids[i], "celsius", 0, -1, i)
	}
	table, plot := w.show(panelOf(KindTable, allFridges)), w.show(panelOf(KindSeries, allFridges))
	w.equal([]any{len(table.Rows), table.Notes[0][:38]}, "[500 this covers only the first 500 devices]")
	w.equal([]any{len(plot.Lines), len(plot.Notes)}, "[24 2]")

	sum := w.show(panelOf(KindSeries, PanelSource{Type: "fridge", Channel: "celsius", Combine: Sum}))
	w.equal([]any{sum.Lines[0].Origin, means(sum.Lines[0]), sum.Notes, sum.PastNotes}, "[Sum of 510 [-510 129795] [] []]")

	sorted := w.show(Panel{Kind: KindTable, Sort: Descending, Sources: []PanelSource{allFridges}})
	w.equal([]any{rowNames(sorted)[:2], sorted.Notes}, "[[many-509 many-508] [these are the top 100 of more than 500 devices]]")
	for i, id := range ids { // every ten minutes, and the first five have stopped
		values := make([]any, 90)
		for n := range 9 {
			if i >= 5 || n < 3 {
				values[10*n] = 100 + n
			}
		}
		w.record(id, "kwh", i%10, values...)
	}
	w.equal(latestTexts(w.show(panelOf(KindValue, PanelSource{Channel: "kwh", Combine: Min}))), "[Lowest of 505, 5 silent=108 kWh]")
	used := w.show(panelOf(KindConsumption, PanelSource{Channel: "kwh"})).Consumption
	w.equal([]any{used.Sum.Total, used.Stacks[10].Name}, "[4050 500 others]")

	w.group("most", ids[:505]...)
	require.OK(t, w.Devices.DeleteDevice(t.Context(), w.owner, w.org, "fridge", "many-509"))
	id := w.share(everybody, panelOf(KindBar,
		PanelSource{Channel: "celsius", Combine: Count},
		PanelSource{Channel: "celsius", Combine: Top, Limit: 2},
		PanelSource{Channel: "celsius", Combine: Bottom, Limit: 1, Where: `id != "many-0"`},
		PanelSource{Channel: "celsius", Combine: Max, Group: "most", Where: `id != "many-504"`},
		PanelSource{Channel: "celsius", Where: `id = "many-507"`}))
	w.equal(w.summary(require.Value(w.Open(t.Context(), w.owner, w.org, id, ""))),
		"Count of 509=509 many-508=508 °C many-507=507 °C many-1=1 °C Highest of 504=503 °C many-507=507 °C")
	w.equal(w.summary(require.Value(w.Open(t.Context(), w.key("viewer", "most"), w.org, id, ""))),
		"Count of 505=505 many-504=504 °C many-503=503 °C many-1=1 °C Highest of 504=503 °C")
}

func TestRefusedSources(t *testing.T) {
	for says, source := range map[string]PanelSource{
		"where":            {Where: "id ="},
		"name a device":    {Device: "a", Where: `id = "a"`},
		"limit needs top":  {Limit: 3},
		"from 1 to 100 in": {Combine: Top, Limit: 101},
	} {
		source.Channel = "kw"
		(&world{t: t}).refused(panelOf(KindBar, source).Check(), errs.Invalid, says)
	}
}

func TestAlarmRulesColourTheDashboardOfAType(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	w.busyFleet()
	require.Value(w.Alarms.Create(ctx, w.owner, w.org, alarm.Rule{Name: "Frost", Channel: "celsius", Group: "acme", Below: new(2.2), Severity: alert.Low}))
	valueOf := func(device string) string {
		value := require.Value(require.Value(w.OpenType(ctx, w.owner, w.org, "fridge", device)).Latest(ctx))[0]
		return fmt.Sprint(len(value.Thresholds), " ", value.Lines[0].Level)
	}
	w.equal([]string{valueOf("cold-2"), valueOf("cold-3")}, "[2 warning 1 critical]")

	// A copy is for the whole type, and must not carry one group's limit to the others.
	copied := require.Value(require.Value(w.OpenType(ctx, w.owner, w.org, "fridge", "cold-2")).Portable(ctx))
	w.equal(len(copied.Panels[0].Thresholds), "1")
}

func TestCounterIsNotAveraged(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "kwh", 0, 1000, 1001, 1002, 0, 1)
	counter := map[string]history.Display{"kwh": {Meaning: &reading.Meaning{Kind: reading.KindCounter}}}
	require.OK(t, w.History.SetTypeDisplays(t.Context(), w.owner, w.org, "fridge", counter))
	panel := panelOf(KindSeries, PanelSource{Type: "fridge", Channel: "kwh"})
	v := require.Value(w.Preview(t.Context(), w.owner, w.org, Definition{Name: "Test", Panels: []Panel{panel}}, ""))
	got := means(require.Value(v.Load(t.Context(), Period{From: w.minute(-50_000), To: w.minute(500)}))[0].Lines[0])
	w.equal(got[len(got)-1], "1")
}
