package dashboard

import (
	"math"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// meter creates the device TYPE:1, whose channel power has a unit and a reading each minute. NaN is no reading.
func (w *world) meter(typ, unit string, values ...float64) {
	ctx := w.t.Context()
	require.Value(w.Devices.CreateDeviceType(ctx, w.owner, records.DeviceType{Org: w.org, ID: typ}))
	_, _, err := w.Devices.CreateDevice(ctx, w.owner, records.Device{Org: w.org, Type: typ, ID: "1"})
	require.OK(w.t, err)
	require.OK(w.t, w.History.SetTypeDisplays(ctx, w.owner, w.org, typ, map[string]history.Display{"power": {Unit: unit}}))
	var readings []tsdb.Reading
	for i, v := range values {
		if !math.IsNaN(v) {
			readings = append(readings, tsdb.Reading{Name: tsdb.Name{Source: typ + ":1", Channel: "power"}, Time: w.minute(i).UnixMilli(), Value: v})
		}
	}
	require.Value(w.History.Store.Append(ctx, w.org, readings, nil))
}

func power(kind, combine string) Panel {
	return panelOf(kind, PanelSource{Channel: "power", Combine: combine})
}

func latestTexts(c Content) (all []string) {
	for _, line := range c.Lines {
		all = append(all, strings.TrimSpace(line.Origin+"="+line.Display.Text(*line.Last)+" "+line.Level))
	}
	return all
}

func TestKnownUnitsAreConverted(t *testing.T) {
	w := newWorld(t)
	w.meter("main", "kW", 10)
	w.meter("plug", "W", 900)
	w.equal(latestTexts(w.show(power(KindValue, Sum))), "[Sum of 2=10.9 kW]")
	w.equal(latestTexts(w.show(power(KindBar, Bottom))), "[plug:1=0.9 kW main:1=10 kW]")

	p := power(KindSeries, "")
	p.Thresholds = []Threshold{{Above: new(5.0), Level: Critical}}
	w.equal(latestTexts(w.show(p)), "[main:1=10 kW critical plug:1=0.9 kW]")
	w.equal(means(w.show(p).Lines[1]), "[0.9]")
	p.Kind = KindTimeline
	w.equal(w.show(p).Lines[1].States[0].Name, "normal")
	p.Kind, p.Sources[0].Where = KindTable, `id = "1"`
	plug := w.show(p).Rows[1]
	w.equal([]any{plug.Name, plug.Values[0].Last.Mean(), plug.Values[0].Level}, "[plug:1 0.9 ]")

	inWatts := power(KindValue, Sum)
	inWatts.Unit = "W"
	both := require.Value(w.Preview(t.Context(), w.owner, w.org, Definition{Name: "Both", Panels: []Panel{inWatts, power(KindValue, Max)}}, ""))
	w.equal(w.summary(both), "Sum of 2=10,900 W | Highest of 2=10 kW")
}

func TestAPanelsUnitConvertsOrSaysThatItDoesNot(t *testing.T) {
	w := newWorld(t)
	w.meter("water", "m³", 1, 2, 3)
	p := power(KindConsumption, "")
	p.Unit = "litres"
	c := w.show(p)
	w.equal([]any{c.Consumption.Sum.Total, c.Consumption.Display.Unit, c.Notes}, "[2000 litres []]")
	for _, kind := range []string{KindConsumption, KindValue, KindSeries, KindTable} {
		p.Kind, p.Unit = kind, "gal"
		if notes := strings.Join(w.show(p).Notes, "; "); !strings.Contains(notes, "values in m³ are shown as gal without conversion") {
			t.Errorf("%s has the notes %q", kind, notes)
		}
	}
}

func TestUnitsFromEventsAreConverted(t *testing.T) {
	w := newWorld(t)
	w.record("cold-10", "celsius", 0, 12)
	w.record("cold-2", "celsius", 0, 41)
	require.OK(t, w.DB.Update(store.ForOrg(t.Context(), string(w.org)), func(tx *store.Tx) error {
		return store.Exec(t.Context(), tx, `INSERT INTO channel_unit (org, source, channel, unit) VALUES ($1, 'fridge:cold-2', 'celsius', '°F')`, w.org)
	}))
	c := w.show(panelOf(KindSeries, PanelSource{Channel: "celsius", Combine: Mean}))
	w.equal([]any{latestTexts(c), means(c.Lines[0])}, "[[Average of 2=8.5 °C] [8.5]]")
}

func TestOtherUnitsAreNeverMixed(t *testing.T) {
	w := newWorld(t)
	w.meter("main", "kW", 10)
	w.meter("plain", "", 20)
	sum := power(KindValue, Sum)
	c := w.show(sum)
	w.equal([]any{len(c.Lines), c.Notes[0][:51]}, `[0 "power" is in kW on some devices and without a unit]`)
	sum.Unit = "kW"
	w.equal(latestTexts(w.show(sum)), "[Sum of 2=30 kW]")
	w.meter("ups", "kVA", 30)
	w.equal([]int{len(w.show(sum).Lines), len(w.show(power(KindBar, Top)).Lines)}, "[0 0]")
	w.equal(latestTexts(w.show(power(KindValue, Count))), "[Count of 3=3]")

	bars := power(KindBar, "")
	bars.Thresholds = []Threshold{{Above: new(5.0), Level: Critical}}
	c = w.show(bars)
	w.equal([]any{latestTexts(c), len(c.Notes)}, "[[main:1=10 kW critical plain:1=20 ups:1=30 kVA] 4]")
	bars.Unit = "kW"
	w.equal(latestTexts(w.show(bars)), "[main:1=10 kW critical plain:1=20 kW critical ups:1=30 kVA]")
}

func TestAveragesHideNoBreach(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "celsius", 0, 4, 4, 4, 15, 4, 4)
	w.record("cold-3", "celsius", 0, 5, 5, 5, -1, 5, 5)
	w.record("cold-10", "celsius", 0, 3, 4, 5, 5, 4, 3)
	month := func(source PanelSource) Content {
		p := Panel{Kind: KindSeries, Sources: []PanelSource{source}, Thresholds: []Threshold{{Above: new(2.0), Below: new(8.0), Level: Good}}}
		v := require.Value(w.Preview(t.Context(), w.owner, w.org, Definition{Name: "Test", Panels: []Panel{p}}, ""))
		return require.Value(v.Load(t.Context(), Period{From: w.minute(-43_000), To: w.minute(200)}))[0]
	}
	c := month(allFridges)
	w.equal([]any{means(c.Lines[0]), means(c.Lines[1]), means(c.Lines[2])}, "[[15] [-1] [4]]")
	w.equal(c.Caption(), "averages of 6 hours, or the peak where it passes a threshold; "+partlyCovered)
	// The two extremes were at one time, and cancel out.
	c = month(PanelSource{Channel: "celsius", Combine: Mean})
	w.equal([]any{c.Lines[0].Peaks, c.PastNotes}, "[false []]")
	c = month(PanelSource{Group: "acme", Channel: "celsius", Combine: Mean})
	w.equal([]any{means(c.Lines[0])[0], c.PastNotes}, "[10 []]")

	state := map[string]history.Display{"celsius": {Meaning: &reading.Meaning{Kind: reading.KindState}}}
	require.OK(t, w.History.SetTypeDisplays(t.Context(), w.owner, w.org, "fridge", state))
	c = month(allFridges)
	w.equal([]any{means(c.Lines[0]), means(c.Lines[2]), c.Caption()[:11]}, "[[15] [3] last values]")
}

func TestTrackerWithoutAFixStays(t *testing.T) {
	w := newWorld(t)
	for id, invalid := range map[string]any{"cold-2": 0, "cold-3": 181, "cold-10": "none"} {
		w.record(id, "Latitude", -3000, 46, 47, invalid)
		w.record(id, "Longitude", -3000, 10, 11, invalid)
		for hour := range 2 * maxFixHours {
			w.record(id, "Latitude", 60*hour, invalid)
			w.record(id, "Longitude", 60*hour, invalid)
		}
	}
	c := w.show(panelOf(KindMap, PanelSource{Type: "fridge"}))
	w.equal([]any{len(c.Rows), c.Notes}, "[3 [devices without a fix are at their last known position]]")
	for _, row := range c.Rows {
		w.equal([]any{row.Place.Latitude, row.Place.Longitude, row.PlacedAt.Equal(w.minute(-2999))}, "[47 11 true]")
	}
}

func TestCombinedLineOutlivesAText(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "celsius", 0, 4, 4, 4, 4, 4, "error")
	p := Panel{Kind: KindSeries, Sources: []PanelSource{{Channel: "celsius", Combine: Mean}}}
	v := require.Value(w.Preview(t.Context(), w.owner, w.org, Definition{Name: "Test", Panels: []Panel{p}}, ""))
	c := require.Value(v.Load(t.Context(), Period{From: w.minute(-43_000), To: w.minute(200)}))[0]
	w.equal(means(c.Lines[0]), "[4]")
}
