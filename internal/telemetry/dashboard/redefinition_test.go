package dashboard

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestThresholdsKeepTheirUnit(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), t.Context()
	describe := func(unit string, scale float64) error {
		d := history.Display{Unit: unit, Meaning: &reading.Meaning{Scale: scale}}
		return w.History.SetTypeDisplays(ctx, w.owner, w.org, "fridge", map[string]history.Display{"power": d})
	}
	gauge := func(unit string, source PanelSource) Panel {
		thresholds := []Threshold{{Above: new(1500.0), Level: Critical}}
		return Panel{Kind: KindGauge, Unit: unit, Max: new(3000.0), Thresholds: thresholds, Sources: []PanelSource{source}}
	}
	require.OK(t, describe("W", 0))
	panels := []Panel{
		gauge("", PanelSource{Type: "fridge", Channel: "power"}),
		gauge("", PanelSource{Device: "cold-2", Channel: "power"}),
		gauge("", PanelSource{Group: "acme", Channel: "power"}),
		gauge("W", PanelSource{Type: "fridge", Channel: "power"}),
		gauge("", PanelSource{Type: "fridge", Channel: "rpm"}),
	}
	d := require.Value(w.Create(ctx, w.owner, w.org, Definition{Name: "Load", Panels: panels}, Sharing{Audience: Org}))
	w.refused(describe("kW", 0), errs.Conflict, `dashboard "Load"`)
	require.OK(t, describe("kW", 0.001))
	var got []string
	for _, p := range require.Value(w.Get(ctx, w.owner, w.org, d.ID)).Definition.Panels {
		got = append(got, fmt.Sprintf("%v/%v%s", *p.Thresholds[0].Above, *p.Max, p.Unit))
	}
	w.equal(got, "[1.5/3 1.5/3 1500/3000W 1500/3000W 1500/3000]")
}

func TestAPrivateDashboardKeepsNoNumberInSilence(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), t.Context()
	w.meter("main", "MW")
	describe := func(a iam.Actor, unit string, scale float64) error {
		d := history.Display{Unit: unit, Meaning: &reading.Meaning{Scale: scale}}
		return w.History.SetTypeDisplays(ctx, a, w.org, "fridge", map[string]history.Display{"power": d})
	}
	require.OK(t, describe(w.owner, "W", 0))
	p := power(KindGauge, "")
	p.Max = new(3000.0) // in W or in MW, whichever device comes first
	w.share(Sharing{Audience: Private}, p)
	w.refused(describe(w.owner, "kW", 0.001), errs.Conflict, `the numbers in private dashboard "Cold chain"`)
	w.refused(describe(w.key("manager"), "kW", 0.001), errs.Conflict, "the numbers in 1 private dashboard")
}
