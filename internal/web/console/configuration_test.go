package console_test

import (
	"net/http"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
)

const configurationFile = `
types: [{id: pump}]
groups: [{id: cellar}]
roles: [{name: fitter, permissions: ["device:read"]}]
policies: {default: token}
network: {mode: deny, ranges: [192.0.2.0/24]}
device_limits: {client.inflight: 5}
alarm_rules: [{name: Warm, channel: celsius, above: 8}]
dashboards: [{name: Cellar, panels: [{kind: alarms}]}]
webhooks: [{name: Pager, url: "https://127.0.0.1:1/"}]
edge_fleets: [{name: pumps, type: pump, text: "backlog: in-order"}]
`

func TestPagesShowWhatComesFromFiles(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	get := func(path string) answer { return f.do(t, "GET", path+"org="+string(org)) }
	get("/configuration?").is(t, http.StatusOK).says(t, "Nothing yet").says(t, "keepmq apply -f")

	in := orgconfig.Input{Files: map[string]string{"<b>.yaml": configurationFile}}
	for range 20 { // one call may make only some of the changes
		plan, err := f.services.Configuration.Plan(t.Context(), f.admin, org, in)
		require.OK(t, err)
		if len(plan.Mistakes) > 0 {
			t.Fatal(plan.Mistakes)
		}
		if len(plan.Changes) == 0 {
			break
		}
		var ids []string
		for _, change := range plan.Changes {
			ids = append(ids, change.ID)
		}
		_, err = f.services.Configuration.Apply(t.Context(), func() (iam.Actor, error) { return f.admin, nil }, org, in, ids)
		require.OK(t, err)
	}

	const badge = "from &lt;b&gt;.yaml"
	board := get("/dashboards?").matches(`/dashboards/one\?org=\w+&amp;id=([^"]+)`)[0]
	for _, path := range []string{
		"/devices/types?", "/devices/types/schema?type=pump&", "/devices/types/commands?type=pump&", "/groups?", "/groups/one?group=cellar&",
		"/roles?", "/roles/named/fitter?", "/settings/policies?", "/settings/networks?", "/limits?", "/alarms?", "/alarm-rule?name=Warm&",
		"/dashboards?", "/dashboards/one?id=" + board + "&", "/dashboards/settings?id=" + board + "&",
		"/dashboards/panel?id=" + board + "&", "/contacts?", "/edge/fleets?", "/edge/fleets?fleet=pumps&",
	} {
		if found := get(path).is(t, http.StatusOK).matches("(" + badge + ")"); len(found) != 1 {
			t.Errorf("%s has %d badges, want 1", path, len(found))
		}
	}
	get("/devices/types/schema?type=sensor&").is(t, http.StatusOK).omits(t, badge)
	get("/configuration?").is(t, http.StatusOK).says(t, "fitter").says(t, "&lt;b&gt;.yaml")
	get("/configuration/dump?").is(t, http.StatusOK).says(t, "id: pump")
	get("/configuration/schema?").is(t, http.StatusOK).says(t, "alarm_rules")

	// A person who is limited to a group keeps their pages, without marks.
	f.joinHall(t, "manager")
	get("/devices/types?").is(t, http.StatusOK).omits(t, badge)
	get("/configuration?").is(t, http.StatusForbidden)
	get("/configuration/dump?").is(t, http.StatusForbidden)
}
