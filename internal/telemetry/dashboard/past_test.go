package dashboard

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestSilenceByOwnRhythm(t *testing.T) {
	w := newWorld(t)
	for day := range 5 {
		w.record("cold-2", "litres", -600-1440*day, 100)
	}
	w.record("cold-3", "litres", 0, 20, 20, 20)
	w.record("cold-10", "litres", 30, 3, 3, 3)
	sum := panelOf(KindValue, PanelSource{Channel: "litres", Combine: Sum})
	w.equal(latestTexts(w.show(sum)), "[Sum of 2, 1 silent=103]")
	w.state("fridge", "litres", "", "1h")
	w.equal(latestTexts(w.show(sum)), "[Sum of 2, 1 silent=23]")
	w.state("fridge", "litres", "", "1d")
	w.equal(latestTexts(w.show(sum)), "[Sum of 3=123]")
	w.record("cold-3", "litres", 100_000, 20) // its clock is wrong
	w.equal(latestTexts(w.show(sum)), "[Sum of 3=123]")
	for _, wrong := range []string{"daily", "-1h", "400d", "1,5d", "15"} {
		w.refused(reading.Meaning{Reports: wrong}.Check(), errs.Invalid, "reports must be")
	}
}

func TestValuesSentOnChangeAreSteps(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "target", -421_000, 15)
	w.record("cold-2", "target", -420_000, 21)
	w.record("cold-2", "target", -205_000, 18)
	w.record("cold-2", "target", -200_000, 16.5)
	w.record("cold-2", "target", 300, 24)
	w.record("cold-3", "target", -200_000, 20)
	require.OK(t, w.History.Store.Expire(t.Context(), w.org, tsdb.Retention{Raw: 7, Minutes: 30, Hours: 900, Days: 900}, time.Now()))
	each := panelOf(KindSeries, PanelSource{Channel: "target"})
	c := w.show(each)
	line := c.Lines[0]
	w.equal([]any{line.Stepped, len(line.Points), means(line), line.Points[299].Mean(), latestTexts(c)}, "[true 500 [16.5 24] 16.5 [cold-2=24 cold-3=20]]")
	w.equal(c.Caption(), "averages of 1 minute; steps where a value seems to be sent only on change")

	w.state("fridge", "target", "", "10m")
	w.equal(len(w.show(each).Lines[0].Points), "1")
	w.state("fridge", "target", "", reading.OnChange)
	c = w.show(panelOf(KindSeries, PanelSource{Channel: "target", Combine: Mean}))
	w.equal([]any{means(c.Lines[0]), latestTexts(c), c.Caption()}, "[[18.25 22] [Average of 2=22] last values of 1 minute]")

	w.record("cold-3", "target", 45, 24)
	each.Step = Hour
	w.equal(means(w.show(each).Lines[1]), "[21 24]")

	w.record("cold-2", "celsius", 0, 1, 2, 3, 4) // a sensor that has failed
	w.equal(len(w.show(panelOf(KindSeries, allFridges)).Lines[0].Points), "4")
}

func TestLowestHighestAndSumPerStep(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "rain", -1, 50, 1, 2, 6)
	w.record("cold-3", "rain", 0, 20, 10, 10)
	// The peak of the sum is 21, and not 6 + 20.
	for perStep, want := range map[string]string{Min: "[1 12]", Max: "[6 21]", Sum: "[9 49]"} {
		p := panelOf(KindSeries, PanelSource{Device: "cold-2", Channel: "rain"}, PanelSource{Channel: "rain", Combine: Sum})
		p.Step, p.PerStep = Hour, perStep
		c := w.show(p)
		w.equal(slices.Concat(means(c.Lines[0]), means(c.Lines[1])), want)
	}
}

func rowNames(c Content) (names []string) {
	for _, row := range c.Rows {
		names = append(names, row.Name)
	}
	return names
}

func TestSortingAndRanking(t *testing.T) {
	w := newWorld(t)
	w.meter("main", "kW", 10)
	w.meter("plug", "W", 900)
	w.meter("pump", "kW", 2)
	p := power(KindBar, "")
	p.Sort = Descending
	w.equal(lineNames(w.show(p)), "[main:1 pump:1 plug:1]")
	p.Kind, p.Sort = KindTable, Ascending
	w.equal(rowNames(w.show(p))[:6], "[plug:1 pump:1 main:1 cold-2 cold-3 cold-10]")
	c := w.show(panelOf(KindTable, PanelSource{Channel: "power", Combine: Top, Limit: 2}, PanelSource{Channel: "other"}))
	w.equal([]any{rowNames(c), c.Columns}, "[[main:1 pump:1] [power other]]")
}

func TestTrack(t *testing.T) {
	w := newWorld(t)
	w.record("cold-2", "lat", -1, 40, 50, 51, 0, 52)
	w.record("cold-2", "lon", -1, 1, 7, 8, 0, 9)
	w.record("cold-2", "lat", 200, 53)
	w.record("cold-2", "lon", 200, 10)
	p := Panel{Kind: KindMap, Track: true, Sources: []PanelSource{{Device: "cold-2"}}}
	track := w.show(p).Rows[0].Track
	w.equal([]any{len(track), len(track[0]), track[0][2].Latitude, track[1][0].Longitude}, "[2 3 52 10]")
	w.equal(w.sheet(w.preview(p))[1][2:], "[50 7]")
	w.equal(w.during(Period{From: w.start, To: w.start.AddDate(1, 0, 0)}, p).Rows[0].Track, fmt.Sprint(track))
}

// sheet returns the download of a view's first panel. All its rows must have one length.
func (w *world) sheet(v *View) [][]string {
	var file bytes.Buffer
	out := csvsheet.NewWriter(&file, csvsheet.Format{})
	require.OK(w.t, v.WriteSheet(w.t.Context(), v.Definition.Panels[0], Period{From: w.start, To: w.minute(500)}, out))
	require.OK(w.t, out.Flush())
	return require.Value(csv.NewReader(&file).ReadAll())
}

func TestEveryPanelHasADownload(t *testing.T) {
	w := newWorld(t)
	w.busyFleet()
	w.record("cold-3", "celsius", 0, 4.25, 4.25, 7)
	start := w.start.UTC().Format(time.DateTime)
	for kind, want := range map[string]string{
		KindSeries:      start + "|4.25|",
		KindValue:       "cold-3|'=1+1|3|°C|",
		KindGauge:       "cold-3|'=1+1|3|°C|",
		KindBar:         "cold-3|'=1+1|3|°C|",
		KindTimeline:    "cold-3|'=1+1|4.25 °C|" + start + "|" + w.minute(2).UTC().Format(time.DateTime) + "|120",
		KindTable:       "|3|°C|",
		KindMap:         "|53|8|",
		KindAlarms:      "fridge:cold-3|Warm|",
		KindConsumption: "so it is no counter",
	} {
		file := w.sheet(w.preview(panelOf(kind, PanelSource{Device: "cold-3", Channel: "celsius", Label: "=1+1"})))
		if got := strings.Join(file[1], "|"); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", kind, got, want)
		}
	}
}

func TestRefusedOptions(t *testing.T) {
	const sources = `"sources": [{"channel": "c"}]`
	for panel, says := range map[string]string{
		`"kind": "consumption", "step": "1d", ` + sources:                 "hour, day, week or month",
		`"kind": "consumption", "range": "now", ` + sources:               "this-month",
		`"kind": "series", "per_step": "median", ` + sources:              "min, max or sum",
		`"kind": "series", "compare": true, ` + sources:                   "only a consumption panel",
		`"kind": "table", "sort": "descending"`:                           "choose a channel",
		`"kind": "map", "track": "yes"`:                                   "true or false",
		`"kind": "switch"`:                                                "either a key",
		`"kind": "switch", "control": {"key": "a..b"}`:                    "control:",
		`"kind": "switch", "control": {"key": "a", "off": "true"}`:        "must differ",
		`"kind": "switch", "control": {"command": "a", "payload": "1"}`:   "needs $value",
		`"kind": "button", "control": {"command": "a", "payload": "{a}"}`: "not valid JSON",
		`"kind": "slider", "control": {"key": "a"}`:                       "min and max",
	} {
		_, err := Parse([]byte(`{"name": "A", "panels": [{` + panel + `}]}`))
		(&world{t: t}).refused(err, errs.Invalid, says)
	}
	(&world{t: t}).refused(Definition{Name: "A", Zone: "Berlin"}.Check(), errs.Invalid, "Europe/Berlin")
}
