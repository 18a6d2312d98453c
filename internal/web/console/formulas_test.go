package console_test

import (
	"net/http"
	"net/url"
	"testing"
)

func TestFormulaPage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	post := func(do, formula string) answer {
		t.Helper()
		return f.post(t, "/devices/types/formula", url.Values{"org": {org}, "type": {"sensor"}, "channel": {"hot"}, "device": {"sensor-1"},
			"since": {"2 days"}, "do": {do}, "formula": {formula}})
	}
	checkPage(t, "new", f.do(t, "GET", "/devices/types/formula?type=sensor&org="+org).is(t, 200).says(t, "sensor-1").body)
	post("save", "hot + 1").is(t, 422).says(t, "circle").says(t, "hot + 1")
	checkPage(t, "tried", post("try", "celsius > 8").is(t, 200).says(t, "no readings of these channels").body)
	checkPage(t, "saved", post("save", `celsius = "<b>"`).is(t, 200).says(t, "No device of the type has").body)
	post("save", "celsius").says(t, "has a formula already")
	post("past", "").is(t, http.StatusSeeOther)
	// The form for labels knows nothing of formulas.
	f.post(t, "/devices/types/channels", url.Values{"org": {org}, "type": {"sensor"}, "channel": {"hot"}, "label": {"Hot"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/devices/types/channels?type=sensor&org="+org).is(t, 200).says(t, "Computed as").says(t, "&lt;b&gt;")
}

func TestSpareRowAndChangeOfUnit(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	save := func(past string, channels, units []string) url.Values {
		return url.Values{"org": {org}, "type": {"sensor"}, "spare": {"last"}, "past": {past}, "channel": channels, "unit": units}
	}
	f.post(t, "/devices/types/channels", save("", []string{"power"}, []string{"W"})).is(t, 303)
	f.post(t, "/devices/types/channels", save("", []string{"power", "power"}, []string{"W", ""})).says(t, "has settings already")
	f.post(t, "/devices/types/formula", url.Values{"org": {org}, "type": {"sensor"}, "channel": {"high"}, "formula": {"power > 1500"}})
	f.post(t, "/devices/types/channels", save("", []string{"power", ""}, []string{"kW", ""})).says(t, "--scale 0.001")
	f.post(t, "/devices/types/channels", save("convert", []string{"power", ""}, []string{"kW", ""})).is(t, 303)
	f.do(t, "GET", "/devices/types/channels?type=sensor&org="+org).is(t, 200).says(t, "with power in W")
}
