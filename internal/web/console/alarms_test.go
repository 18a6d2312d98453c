package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// withReading turns history on, and records that sensor-1 is at 10.5 degrees.
func (f *fixture) withReading(t *testing.T) {
	t.Helper()
	org, now := f.first.Org.ID, time.Now().UnixMilli()
	_, err := f.alarms.History.Store.Append(t.Context(), org, []tsdb.Reading{
		{Name: tsdb.Name{Source: "sensor:sensor-1", Channel: "celsius"}, Time: now, Arrived: now, Value: 10.5},
	}, nil)
	require.OK(t, err)
	_, err = f.alarms.History.Configure(t.Context(), f.admin, org, history.Change{Enabled: new(true)})
	require.OK(t, err)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		f.alarms.History.Run(t.Context())
	}()
	t.Cleanup(func() { <-stopped })
}

func TestAlarmPages(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	org := string(f.first.Org.ID)
	get := func(path string) answer {
		t.Helper()
		a := f.do(t, "GET", path).is(t, http.StatusOK)
		checkPage(t, path, a.body)
		return a
	}
	get("/alarms?org="+org).says(t, `<option value="celsius">`)

	// A misspelt channel leads to the rule's page, where it is corrected.
	const name = "<b>Warm/../1"
	form := url.Values{"org": {org}, "name": {name}, "channel": {"celcius"}, "above": {"8"}, "type": {"sensor"}, "delay": {""}}
	next := f.post(t, "/alarms", form).is(t, http.StatusSeeOther).header.Get("Location")
	get(next).says(t, "did you mean &#34;celsius&#34;?").says(t, `value="type sensor"`)
	form.Set("channel", "celsius")
	form.Set("equals", "ON")
	f.post(t, "/alarm-rule", form).is(t, http.StatusUnprocessableEntity).says(t, "Give one condition")
	form.Del("equals")
	f.postQuery(t, "/alarm-rule", "name="+name+"&channel=celsius&is=equals&value=ON&hysteresis=1").is(t, 422).says(t, `value="ON"`)
	f.post(t, "/alarm-rule", form).is(t, http.StatusSeeOther)

	all, _, err := f.alarms.List(t.Context(), f.admin, f.first.Org.ID, alarm.Filter{}, iam.Page{Limit: 10})
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}
	page := "/alarms/" + all[0].ID + "?org=" + org
	for _, path := range []string{"/?org=" + org, "/devices/one?type=sensor&id=sensor-1&org=" + org} {
		a := get(path).says(t, page).says(t, "sensor-1").says(t, "10.5")
		if strings.Contains(a.body, "keepmq alarm ack") || strings.Contains(a.body, "<b>Warm") {
			t.Errorf("%s: %s", path, a.body)
		}
	}
	get("/alerts?org="+org).omits(t, "Warm") // an alarm is listed once
	get("/?org="+org).says(t, "celsius above 8 °C").says(t, `<p class="figure">10.5 °C</p>`).says(t, "In alarm</span> <strong>1<")
	get("/devices?state=alarm&org="+org).says(t, "1 alarm<")

	// Acknowledging the alert acknowledges the alarm, which stays on the overview.
	alerts, err := f.alerts.Alerts(t.Context(), f.admin, f.first.Org.ID, "", "", 10)
	require.OK(t, err)
	f.post(t, "/alerts", url.Values{"org": {org}, "id": {alerts[0].ID}, "state": {"acknowledged"}}).is(t, http.StatusSeeOther)
	get(page).says(t, "acknowledged, medium").says(t, "the reading was 10.5")
	get("/?org="+org).says(t, "· acknowledged").says(t, page)
	f.do(t, "GET", "/alarms/none?org="+org).is(t, http.StatusNotFound)

	// A browser sends no session cookie along a link from a chat or web mail.
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.do(t, "GET", page, "Sec-Fetch-Site", "cross-site").says(t, "One moment")
}

func TestChatWebhookForm(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	form := url.Values{"org": {org}, "do": {"save"}, "name": {"Chat"}, "url": {"https://127.0.0.1:1/s3cret"}, "format": {"teams"}, "severity": {"low"}}
	page := f.post(t, "/contacts/new", form).is(t, http.StatusSeeOther).header.Get("Location")
	form.Set("url", "")
	form.Set("cleared", "skip")
	f.post(t, page, form).is(t, http.StatusSeeOther)
	a := f.do(t, "GET", page).is(t, http.StatusOK).says(t, `value="teams" selected`).says(t, `value="skip" selected`)
	if strings.Contains(a.body, "s3cret") {
		t.Errorf("the page shows the URL: %s", a.body)
	}
}
