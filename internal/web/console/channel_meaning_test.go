package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	recorded "github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestOneClickCorrectsAnAssumedKind(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := t.Context(), f.first.Org.ID
	f.reads(t, "sensor-1", "energy", 2.5)
	before := history.Display{Label: "Energy", Unit: "kWh", Meaning: &recorded.Meaning{Reports: "15m"}}
	require.OK(t, f.alarms.History.SetTypeDisplays(ctx, f.admin, org, "sensor", map[string]history.Display{"energy": before}))
	click := func(kind string) answer {
		return f.post(t, "/dashboards/meaning", url.Values{"org": {string(org)}, "device": {"sensor:sensor-1"}, "channel": {"energy"}, "kind": {kind}})
	}
	const page = "/dashboards/meaning?device=sensor:sensor-1&channel=energy"
	checkPage(t, "assumed", f.opens(t, page).says(t, "Measurement (assumed), every 15m").says(t, `name="kind" value="counter">`).body)

	back := click("counter").is(t, http.StatusSeeOther).header.Get("Location")
	f.opens(t, back).says(t, "Counter, every 15m").says(t, `value="counter" disabled`)
	after := require.Value(f.alarms.History.TypeDisplays(ctx, f.admin, org, "sensor"))["energy"]
	if after.Kind() != recorded.KindCounter || after.Label != before.Label || after.Unit != before.Unit {
		t.Errorf("the type has %+v", after)
	}
	click("gauge").is(t, http.StatusUnprocessableEntity).says(t, "Counter, every 15m")
	click(history.AutoKind).is(t, http.StatusSeeOther)
	f.opens(t, page).says(t, "Measurement (assumed), every 15m")

	f.becomes(t, org, "viewer")
	f.opens(t, page).omits(t, `name="kind"`)
	click("counter")
	f.opens(t, page).says(t, "Measurement (assumed)")
}
