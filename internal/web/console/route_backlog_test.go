package console_test

import (
	"net/http"
	"net/url"
	"sync"
	"testing"
)

func TestSavingARouteTellsOfItsBacklog(t *testing.T) {
	f := start(t)
	var running sync.WaitGroup
	running.Go(func() { f.services.Deliveries.Run(t.Context()) }) // a change of a route waits for it
	t.Cleanup(running.Wait)
	f.signIn(t)
	org := string(f.first.Org.ID)
	form := func(do, where string) url.Values {
		return url.Values{
			"org": {org}, "name": {"copy"}, "route": {"copy"}, "do": {do}, "where": {where},
			"from": {"iot-2/type/+/id/+/evt/+/fmt/+"}, "to": {"topic:iot-2/type/siren/id/hall/cmd/sound/fmt/json"},
		}
	}
	f.post(t, "/routes", form("", "")).is(t, http.StatusSeeOther)
	f.post(t, "/routes/one", form("update", "true")).is(t, http.StatusSeeOther) // nothing waits
	f.post(t, "/routes/one", form("pause", "")).is(t, http.StatusSeeOther)
	f.publish(t, f.first.Org.ID, "iot-2/type/sensor/id/sensor-1/evt/status/fmt/json", `{"a":1}`)

	asked := f.post(t, "/routes/one", form("update", "celsius = 77")).is(t, http.StatusOK)
	checkPage(t, "/routes/one", asked.says(t, "1 waiting message will be kept").says(t, "Nothing is saved yet").says(t, "celsius = 77").body)
	page := "/routes/one?route=copy&org=" + org
	f.do(t, "GET", page).says(t, `value="true"`).says(t, "Waiting now: 1.")
	for _, do := range []string{"confirm", "keep", "apply"} {
		f.post(t, "/routes/one", form(do, "$exists("+do+")")).is(t, http.StatusSeeOther)
		f.do(t, "GET", page).says(t, "$exists("+do+")")
	}
	f.post(t, "/routes/one", form("accept", "")).says(t, "is paused")
}
