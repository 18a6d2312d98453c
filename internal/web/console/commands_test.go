package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestDeviceCommands(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	org, d := f.first.Org.ID, f.first.Device
	page := "/devices/one?show=commands&org=" + string(org) + "&type=" + d.Type + "&id=" + d.ID
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "Send it").says(t, "None so far")

	declaration := url.Values{"org": {string(org)}, "type": {d.Type}, "declaration": {"{\r\n,}"}}
	f.post(t, "/devices/types/commands", declaration).is(t, http.StatusUnprocessableEntity).says(t, "not JSON in line 2")
	declaration.Set("declaration", `{"commands": [{"name": "reboot"}, {"name": "stop", "schema":
		{"properties": {"ramp": {"type": "integer", "maximum": 60}, "note": {"type": "string"}, "mode": {"enum": ["soft", 2]}}}}]}`)
	f.post(t, "/devices/types/commands", declaration).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/devices/types/commands?org="+string(org)+"&type="+d.Type).is(t, http.StatusOK).says(t, "only these commands")
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "name=reboot")
	board := f.importDashboard(t, `{"name": "Pumps", "panels": [{"kind": "commands"}]}`)
	f.do(t, "GET", "/dashboards/one?org="+string(org)+"&id="+board).is(t, http.StatusOK).says(t, "show=commands&amp;name=stop")
	f.do(t, "GET", page+"&name=stop").is(t, http.StatusOK).says(t, "Send stop").says(t, `name="field.ramp"`).says(t, "At most 60.")
	form := url.Values{"org": {string(org)}, "type": {d.Type}, "id": {d.ID}, "name": {"stop"},
		"field.ramp": {"61"}, "field.note": {"<b>"}, "field.mode": {`"soft"`}}
	f.post(t, "/devices/one/command", form).is(t, http.StatusUnprocessableEntity).says(t, "must be at most 60").says(t, `value="61"`)
	form.Set("field.ramp", "5")
	f.post(t, "/devices/one/command", form).is(t, http.StatusSeeOther)
	all, _, err := f.services.Commands.List(t.Context(), f.admin, org, records.DeviceName{}, iam.Page{})
	if err != nil || len(all) != 1 || string(all[0].Payload) != `{"mode":"soft","note":"<b>","ramp":5}` {
		t.Fatalf("queued %+v: %v", all, err)
	}
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, ">queued<").says(t, "&lt;b&gt;")

	form.Set("command", all[0].ID)
	f.post(t, "/devices/one/cancel-command", form).is(t, http.StatusSeeOther)
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, ">cancelled<")

	declaration.Set("do", "remove")
	f.post(t, "/devices/types/commands", declaration).is(t, http.StatusSeeOther)
	f.do(t, "GET", page).is(t, http.StatusOK).says(t, "Send it")
	text := url.Values{"org": {string(org)}, "type": {d.Type}, "id": {d.ID}, "name": {"load"}, "payload": {"[section]"}, "format": {"text"}}
	f.post(t, "/devices/one/command", text).is(t, http.StatusSeeOther)
}

func TestBroadcasts(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	const page = "/devices/jobs/commands"
	org := f.first.Org.ID
	form := url.Values{"org": {string(org)}, "name": {"reboot"}}
	f.post(t, page, form).is(t, http.StatusUnprocessableEntity).says(t, `value="reboot"`)
	form.Set("where", `id != "none"`)
	f.post(t, page, form).is(t, http.StatusSeeOther)
	f.do(t, "GET", page+"?org="+string(org)).is(t, http.StatusOK).says(t, "Cancel reboot")
	all, _, err := f.services.Commands.Broadcasts(t.Context(), f.admin, org, iam.Page{})
	if err != nil || len(all) != 1 {
		t.Fatalf("got %+v: %v", all, err)
	}
	form.Set("cancel", all[0].ID)
	f.post(t, page, form).is(t, http.StatusSeeOther)
	f.do(t, "GET", page+"?org="+string(org)).is(t, http.StatusOK).says(t, ">cancelled")
}
