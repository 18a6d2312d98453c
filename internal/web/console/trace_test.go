package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
)

// Somebody starts a trace with a form and reads it; what clients say stays text.
func TestTracePages(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	f.do(t, "GET", "/trace?org="+string(org)).is(t, http.StatusOK).says(t, "Start the trace").says(t, "Include payloads")
	form := url.Values{"org": {string(org)}, "by": {"address"}, "what": {"nowhere"}, "minutes": {"5"}}
	f.post(t, "/trace", form).is(t, http.StatusUnprocessableEntity).says(t, "neither an address nor a network").says(t, `value="nowhere"`)
	form = url.Values{"org": {string(org)}, "by": {"device"}, "what": {"sensor/s<1>"}, "minutes": {"5"}, "payloads": {"yes"}}
	page := f.post(t, "/trace", form).is(t, http.StatusSeeOther).header.Get("Location")
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "Nothing yet").says(t, "Trace of device sensor/s&lt;1&gt;")

	w := <-f.watched
	who := auth.Principal{Org: org, Kind: auth.Device, ID: "sensor:s<1>"}
	if !w.Picks(who, "x", "192.0.2.1") || w.Picks(auth.Principal{Org: org, Kind: auth.Device, ID: "sensor:s2"}, "x", "192.0.2.1") {
		t.Error("the trace looks at others")
	}
	const evil = `{"a":"<img src=x onerror=alert(1)>"}`
	p := &mqtt.Publish{Topic: []byte("a/<b>"), Payload: []byte(evil)}
	w.Saw(&packettrace.Sight{Connection: 1, Who: who, Client: "x", Address: "192.0.2.1", Topic: "a/<b>", Inside: "a/<b>", Type: mqtt.PUBLISH, Packet: p, Size: 40})
	w.Saw(&packettrace.Sight{Connection: 1, Who: who, Client: "x", Address: "192.0.2.1", On: "publish", Refused: true, Topic: "a/<b>", Reason: "not allowed"})
	a := f.do(t, "GET", page).is(t, http.StatusOK).says(t, "a/&lt;b&gt;").says(t, "&lt;img src=x").says(t, "data-refused").says(t, "not allowed")
	if strings.Contains(a.body, "<img src=x") || strings.Contains(a.body, "<b>") {
		t.Error("what a device says became markup")
	}
	u, err := url.Parse(page)
	must(t, err)
	f.do(t, "GET", u.Path+"/events?org="+string(org)+"&after=x").is(t, http.StatusBadRequest)

	f.post(t, u.Path, url.Values{"org": {string(org)}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "Ended")
	events := f.do(t, "GET", u.Path+"/events?org="+string(org)+"&after=1").is(t, http.StatusOK) // ends by itself
	for _, want := range []string{"id: 2\nevent: sights\n", `"what":"publish","refused":true`, "event: over\n"} {
		events.says(t, want)
	}
	f.do(t, "GET", "/trace/none?org="+string(org)).is(t, http.StatusNotFound)

	f.becomes(t, org, "PD_ANALYST_USER")
	f.do(t, "GET", page).is(t, http.StatusForbidden)
	f.post(t, "/trace", form).is(t, http.StatusForbidden)
	f.do(t, "GET", u.Path+"/events?org="+string(org)+"&after=0").is(t, http.StatusForbidden)
}
