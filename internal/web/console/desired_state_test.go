package console_test

import (
	"net/http"
	"net/url"
	"testing"
)

func TestDesiredState(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	org, d := string(f.first.Org.ID), f.first.Device
	page := "/devices/one?show=state&org=" + org + "&type=" + d.Type + "&id=" + d.ID
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "Nothing is desired")

	defaults := url.Values{"org": {org}, "type": {d.Type}, "version": {"0"}, "desired": {"{\r\n,}"}}
	f.post(t, "/devices/state/defaults", defaults).is(t, http.StatusUnprocessableEntity).says(t, "in line 2")
	defaults.Set("desired", `{"interval": 60}`)
	f.post(t, "/devices/state/defaults", defaults).is(t, http.StatusSeeOther)
	f.post(t, "/devices/state/defaults", defaults).is(t, http.StatusUnprocessableEntity).says(t, "since you opened the page")
	f.do(t, "GET", "/devices/state?org="+org).is(t, http.StatusOK).says(t, "<code>interval</code>").says(t, "type "+d.Type)

	own := url.Values{"org": {org}, "type": {d.Type}, "id": {d.ID}, "version": {"1"}, "desired": {`{"note": "<b>"}`}}
	f.post(t, "/devices/one/state", own).is(t, http.StatusSeeOther)
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "Not caught up").says(t, "&lt;b&gt;").says(t, "type "+d.Type)
	own.Set("desired", `{"typed": 1}`)
	f.post(t, "/devices/one/state", own).is(t, http.StatusUnprocessableEntity).says(t, "since you opened the page").says(t, "typed")

	own.Set("shadow", "wifi")
	own.Set("version", "0")
	f.post(t, "/devices/one/state", own).is(t, http.StatusSeeOther)
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "shadow=wifi")
	f.do(t, "GET", page+"&shadow=wifi").is(t, http.StatusOK).says(t, "typed").says(t, "Delete this shadow")
	f.post(t, "/devices/one/delete-shadow", own).is(t, http.StatusSeeOther)
	f.do(t, "GET", page+"&shadow=wifi").is(t, http.StatusOK).says(t, "Nothing is desired")
}
