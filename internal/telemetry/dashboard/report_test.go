package dashboard

import (
	"strings"
	"testing"
)

func TestReportFigures(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start = w.start.UTC().Truncate(oneDay)
	w.record("cold-2", "level", -60, 9000) // on the day before
	w.record("cold-2", "level", 60, 1.5, 2400.5, 2)
	w.record("cold-3", "level", 60, 7.5)
	w.record("cold-2", "door", 60, "open", "shut")
	level := PanelSource{Device: "cold-2", Channel: "level"}
	d := must(w.Create(t.Context(), w.owner, w.org, Definition{Name: "Cold", Panels: []Panel{
		{Kind: KindTable, Sources: []PanelSource{level, {Device: "cold-2", Channel: "door"}}},
		{Kind: KindSeries, Step: Month, PerStep: Sum, Sources: []PanelSource{level}},
		{Kind: KindBar, Sources: []PanelSource{{Channel: "level", Combine: Top, Limit: 1}}},
		{Kind: KindAlarms},
	}}, Sharing{Audience: Org}))
	report := must(w.Report(t.Context(), w.owner, w.org, ReportRequest{Dashboard: d.ID, Unit: Day, Before: w.start.Add(oneDay), DecimalComma: true}))
	var values []string
	for _, part := range report.Parts {
		for _, figure := range part.Figures {
			values = append(values, figure.Value)
		}
	}
	w.equal(strings.Join(values, " / "), "lowest 1,5, highest 2400,5 / ended as shut / sum 2404 / lowest 1,5, highest 2400,5 / lowest 7,5, highest 7,5")
}
