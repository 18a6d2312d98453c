package alarm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A preview counts the alarms that the rule really raises (elastic/kibana#137419).
func TestPreviewAgreesWithAlarms(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	rules := []Rule{
		w.create(Rule{Name: "limit", Above: new(8.0)}),
		w.create(Rule{Name: "hysteresis", Above: new(8.0), Hysteresis: 2}),
		w.create(Rule{Name: "delay", Above: new(8.0), For: 4 * time.Second}),
		w.create(Rule{Name: "rate", Rate: new(100.0)}),
		w.create(Rule{Name: "equals", Equals: "7"}),
		w.create(Rule{Name: "silent", Silent: 4 * time.Second}),
	}
	for _, x := range []struct{ value, lasts int }{{5, 1}, {9, 1}, {7, 2}, {9, 6}, {3, 1}, {9, 2}, {7, 1}, {12, 6}} {
		w.send("fridge:a", float64(x.value))
		w.pass(x.lasts)
	}
	raised := map[string]int{}
	for _, a := range w.alarms() {
		raised[a.Rule]++
	}
	for _, r := range rules {
		if p := require.Value(w.Preview(t.Context(), w.admin, w.org, r)); p.Alarms != raised[r.Name] || p.Alarms == 0 || p.Partial {
			t.Errorf("%s: %+v, but it raised %d", r.Name, p, raised[r.Name])
		}
	}
	w.group("north", "fridge:b")
	limited := w.key([]string{"north"}, rbac.AlertWrite, rbac.EventReceive)
	if _, err := w.Preview(t.Context(), limited, w.org, rules[0]); errs.CodeOf(err) != errs.Denied {
		t.Errorf("a preview of others' devices: %v", err)
	}
}

func TestPreviewOfALargeFleetIsPartial(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	var readings []tsdb.Reading
	for i := range maxPreviewSources + 1 {
		readings = append(readings, named(fmt.Sprint("fridge:", i), "celsius", untimed(w.second, 9))...)
	}
	w.store(readings)
	if p := require.Value(w.Preview(t.Context(), w.admin, w.org, Rule{Channel: "celsius", Above: new(8.0)})); !p.Partial || p.Alarms != p.Sources {
		t.Errorf("%+v", p)
	}
}

func TestChannelByLabel(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, records.ProfileIoT2), t.Context()
	require.OK(t, w.History.SetTypeDisplays(ctx, w.admin, w.org, "fridge", map[string]history.Display{"celsius": {Label: "Temperature"}}))
	require.OK(t, w.History.SetTypeDisplays(ctx, w.admin, w.org, "pump", map[string]history.Display{"t": {Label: "Temperature"}, "u": {Label: "celsius"}}))
	if _, err := w.ChannelFor(ctx, w.admin, w.org, Rule{Channel: "Temperature"}); !strings.HasSuffix(errs.Message(err), "celsius, t") {
		t.Errorf("an ambiguous label: %v", err)
	}
	w.send("fridge:a", 1)
	for r, want := range map[*Rule]string{
		{Channel: "temperature"}:              "celsius",
		{Channel: "Temperature", Source: "c"}: "t",
		{Channel: "celsius"}:                  "celsius",
		{Channel: "unknown"}:                  "unknown",
	} {
		if got := require.Value(w.ChannelFor(ctx, w.admin, w.org, *r)); got != want {
			t.Errorf("%+v: %q, want %q", r, got, want)
		}
	}
	if r := w.create(Rule{Channel: "Temperature", Above: new(8.0)}); !strings.HasSuffix(r.Warning, `a label; did you mean "celsius"?`) {
		t.Errorf("warning: %q", r.Warning)
	}
}
