package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// Devices are put into a group and taken out of it, and found by it.
func TestGroups(t *testing.T) {
	f := start(t)
	f.do(t, "GET", "/groups").is(t, http.StatusUnauthorized)
	f.signIn(t)
	org := string(f.first.Org.ID)
	of := url.Values{"org": {org}, "group": {"floor-3"}}
	make := f.changing(t, "/groups", of)
	a := make("", "name", "<b>Third floor", "description", "All rooms").is(t, 200).says(t, "&lt;b&gt;Third floor").says(t, "None yet")
	checkPage(t, "/groups/one", a.body)
	make("").is(t, http.StatusUnprocessableEntity).says(t, "exists")
	checkPage(t, "/groups", f.do(t, "GET", "/groups?org="+org).is(t, 200).says(t, "&lt;b&gt;Third floor").body)

	change := f.changing(t, "/groups/one/", of)
	change("add", "devices", "sensor").is(t, http.StatusUnprocessableEntity).says(t, "no device is called")
	change("add", "devices", "sensor:none").is(t, http.StatusUnprocessableEntity).says(t, "no device is called")
	change("add", "devices", "sensor:sensor-1").is(t, 200).says(t, ">sensor-1</a>")
	f.do(t, "GET", "/devices?org="+org+"&group=floor-3").is(t, 200).says(t, ">sensor-1</a>")
	if a := change("remove", "devices", "sensor:sensor-1").is(t, 200); strings.Contains(a.body, ">sensor-1</a>") {
		t.Error("the device is in the group still")
	}
	change("describe", "name", "Top floor", "description", "").is(t, 200).says(t, "<h1>Top floor</h1>")
	change("eat").is(t, 404)
	f.do(t, "GET", "/groups/one?org="+org+"&group=none").is(t, 404)
	change("delete").is(t, 200).says(t, "Deleted")
	f.do(t, "GET", "/groups/one?"+of.Encode()).is(t, 404)
}
