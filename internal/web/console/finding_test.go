package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

func TestSearchKeepsToRights(t *testing.T) {
	f := start(t)
	other := string(f.plainOrg(t))
	f.sensors(t, "sensor-2")
	f.importDashboard(t, `{"name": "Private sensors", "panels": []}`)
	org := string(f.first.Org.ID)
	search := func(words string) answer {
		return f.do(t, "GET", "/search?org="+org+"&q="+url.QueryEscape(words)).is(t, http.StatusOK)
	}
	search("SENSOR").says(t, "sensor-2").says(t, "Private sensors").says(t, "<h2>Manual</h2>")
	search("firmware").says(t, "/rollouts?org=")
	search(`"><img src=x>`).omits(t, "<img src=x")

	f.joinHall(t, rbac.Viewer)
	search("sensor").says(t, "sensor-1").omits(t, "sensor-2").omits(t, "Private sensors")
	search("firmware").omits(t, "/rollouts?org=")
	f.post(t, "/devices/pick", url.Values{"org": {org}}).says(t, "sensor-1").omits(t, "sensor-2")
	f.do(t, "GET", "/search?q=sensor&org="+other).is(t, http.StatusNotFound)
}

func TestRefusalsStayInTheirOrganisation(t *testing.T) {
	f := start(t)
	other, org := string(f.plainOrg(t)), string(f.first.Org.ID)
	for named, client := range map[string]string{org: "ours-1", other: "theirs-1", "": "<b>nameless", "typo00": "mistyped-1"} {
		f.registry.RefusalLog.Note(refusal.Refusal{Org: named, Client: client, Action: "connect", Reason: "no"})
	}
	page := "/refusals?org=" + org
	f.do(t, "GET", page).says(t, "ours-1").says(t, "&lt;b&gt;nameless").says(t, "no organisation typo00").omits(t, "theirs-1")
	f.becomes(t, f.first.Org.ID, rbac.Owner)
	f.do(t, "GET", page).says(t, "ours-1").omits(t, "nameless").omits(t, "mistyped-1").omits(t, "theirs-1")
	f.do(t, "GET", "/refusals?org="+other).is(t, http.StatusNotFound)
	f.joinHall(t, rbac.Manager)
	f.do(t, "GET", page).is(t, http.StatusForbidden)
	f.do(t, "GET", page+"&who=device:sensor:sensor-1").is(t, http.StatusOK).omits(t, "ours-1")
}
