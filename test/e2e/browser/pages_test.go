package browser

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/server"
)

// Routes that are no pages, or to which no link leads: what pages ask for by themselves,
// and what other programs and letters send somebody to.
var noPages = []string{"/dashboards/panels", "/dashboards/export", "/brand.css", "/live/mqtt", "/events", "/trace/{id}/events",
	"/numbers", "/numbers/live", "/assets/{name}", "/sign-in/with/{org}/{name}", "/reset/{code}", "/disown/{code}",
	"/incidents/{id}/report", "/manual/images/{name}", "/unsubscribe/{org}/{id}/{proof}", "/devices.csv", "/devices/history.csv", "/alarms.csv",
	"/configuration/dump", "/configuration/schema", "/audit/export", "/sign-in/brand.css",
	"/ack/{org}/{id}/{proof}", "/confirm-contact/{org}/{id}/{proof}"}

// pageTime limits the checks of one page, which take under two seconds on an idle machine.
const pageTime = 2 * time.Minute

// v8Flags save a quarter of the browser's processor time. Every page gets a new axe-core,
// which is thrown away before optimising it pays off.
const v8Flags = "--no-turbofan --no-maglev --single-threaded-gc --min-semi-space-size=64"

// long is a name without a place to break, in the widest letter.
var long = strings.Repeat("W", 60)

// Every page is readable by everybody, and complains about nothing: on a phone, a tablet
// and a wide screen, light and dark.
func TestEveryPage(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	a := s.SignIn()
	var plain struct{ ID string }
	var invitation struct{ Code string }
	a.Call("POST", "/orgs", map[string]string{"name": long, "profile": "plain"}, &plain)
	a.Call("POST", "/orgs/"+plain.ID+"/users", map[string]string{"name": "lamp"}, nil)
	meter := map[string]any{"events": []string{"site/+/{device}/data"}, "commands": []string{"site/cmd/{device}/{command}"}}
	a.Call("POST", "/orgs/"+plain.ID+"/types", map[string]any{"id": "meter", "mapping": meter}, nil)
	a.Call("POST", "/orgs/"+plain.ID+"/devices", map[string]string{"type": "meter", "id": "m1"}, nil)
	org := "/orgs/" + s.Org
	a.Call("POST", org+"/apps", map[string]string{"name": long}, nil)
	a.Call("POST", org+"/traces", map[string]string{"topic": "#"}, nil)
	a.Call("POST", org+"/groups", map[string]string{"id": "cellar"}, nil)
	a.Call("POST", org+"/groups", map[string]string{"id": strings.Repeat("a", 36), "description": long}, nil)
	a.Call("POST", org+"/invitations", map[string]string{"email": "ann@example.com"}, &invitation)
	a.Call("POST", "/join", map[string]string{"code": invitation.Code, "name": long}, nil)
	a.Call("POST", org+"/invitations", map[string]string{"email": "bob@example.com"}, &invitation)
	var hook struct{ ID string }
	a.Call("POST", org+"/webhooks", map[string]string{"name": long, "url": "https://127.0.0.2.invalid/"}, &hook)
	a.Call("POST", org+"/webhooks/"+hook.ID+"/test", nil, nil)
	a.Call("POST", "/incidents?org="+s.Org, map[string]string{"title": long, "credential": s.Device.ID}, nil)
	a.Call("POST", org+"/alarm-rules", map[string]any{"name": "Warm", "channel": "celsius", "above": 8}, nil)
	a.Call("POST", org+"/routes", map[string]string{"name": "commands", "from": "iot-2/type/+/id/+/evt/+/fmt/+", "where": "celsius > 80",
		"to": "topic:iot-2/type/{type}/id/{device}/cmd/cool/fmt/json"}, nil)
	a.Call("PUT", org+"/teams/crew", map[string]string{"role": "member"}, nil)
	provider := map[string]any{"issuer": "https://127.0.0.2.invalid", "client_id": "keepmq", "roles": []map[string]string{{"group": "staff", "role": "member"}}}
	provider["disabled"] = true // so that its issuer is not asked
	a.Call("PUT", org+"/sign-in-providers/staff", provider, nil)

	a.Call("POST", org+"/device-jobs", map[string]any{"action": "restart", "filter": map[string]any{}}, nil)
	a.Push(s.Org, "firmware", "1.0", []byte("image"))
	a.Call("POST", org+"/rollouts", map[string]any{"artifact": "firmware", "all": true}, nil)

	var dashboard, link struct{ ID, URL string }
	a.Call("POST", org+"/readings", map[string]any{"device": s.Device.ID, "channel": "celsius", "times": []int64{time.Now().UnixMilli()}, "values": []int{4}}, nil)
	a.Call("POST", org+"/alarm-rules", map[string]any{"name": long, "channel": "celsius", "device": "sensor-1", "silent_seconds": 1,
		"notify": []string{long}}, nil)
	const declaration = `{"commands": [{"name": "reboot"}, {"name": "stop", "schema": {"properties": {"ramp": {"type": "integer"}}}}]}`
	a.Call("PUT", org+"/types/sensor/commands", map[string]string{"declaration": declaration}, nil)
	a.Call("POST", org+"/commands", map[string]any{"devices": []string{"sensor:sensor-1"}, "name": "stop", "payload": `{"ramp": 5}`}, nil)
	a.Call("PATCH", org+"/types/sensor/desired-state", map[string]any{"desired": map[string]int{"interval": 30}}, nil)
	a.Call("POST", org+"/automations", map[string]string{"name": long, "at": "03:00", "zone": "UTC", "command": "reboot", "type": "sensor"}, nil)
	a.Call("POST", org+"/automations/"+long+"/run", nil, nil)
	panels := []map[string]any{{"kind": "text", "text": "Ring Ann."}, {"kind": "alarms"}, {"kind": "commands"}}
	for _, kind := range []string{"series", "value", "gauge", "bar", "timeline", "table", "map"} {
		panels = append(panels, map[string]any{"kind": kind, "title": "Cold room " + kind, "sources": []map[string]string{{"channel": "celsius"}}})
	}
	a.Call("POST", org+"/dashboards", map[string]any{"name": long, "panels": panels, "sharing": map[string]string{"audience": "org"}}, &dashboard)
	a.Call("POST", org+"/dashboards/"+dashboard.ID+"/links", map[string]string{}, &link)

	// The file describes what is there, so applying it only marks these items.
	const file = "groups: [{id: cellar}]\npolicies: {default: either}\nalarm_rules: [{name: Warm, channel: celsius, above: 8}]"
	a.Call("POST", org+"/configuration/apply", map[string]any{"files": map[string]string{"fleet.yaml": file}, "changes": ""}, nil)

	all := consolePages(t)
	pages := []string{"/?org=" + plain.ID, "/devices/many?do=lock&all=yes&org=" + s.Org, "/alarm-rule?name=Warm&org=" + s.Org}
	pages = append(pages, "/devices/types/formula?type=sensor&org="+s.Org)
	pages = append(pages, "/devices/types/one?type=sensor&org="+s.Org)
	pages = append(pages, "/devices/edit?type=sensor&id=sensor-1&org="+s.Org)
	pages = append(pages, "/devices/types/commands?type=sensor&org="+s.Org, "/devices/one?type=sensor&id=sensor-1&show=commands&name=stop&org="+s.Org)
	pages = append(pages, "/devices/state/defaults?type=sensor&org="+s.Org, "/devices/one?type=sensor&id=sensor-1&show=state&org="+s.Org)
	const topics = "/devices/types/topics"
	pages = append(pages, topics+"?type=meter&org="+plain.ID, "/devices/types?org="+plain.ID)
	pages = append(pages, link.URL, "/manual/search?q=queue")
	for _, p := range all {
		if !strings.Contains(p, "{") && p != "/alarm-rule" && p != topics {
			pages = append(pages, p+"?org="+s.Org)
		}
	}
	differ := []string{"/", "/connect", "/users", "/devices", "/devices/types"}
	got := run(t, s, "pages.mjs", map[string]any{"routes": all, "pages": pages, "plain": plain.ID, "differ": differ,
		"dashboard": "/dashboards/one?org=" + s.Org + "&id=" + dashboard.ID,
		"join":      s.ConsoleURL + "join/" + invitation.Code, "time": pageTime.Milliseconds(), "v8": v8Flags})
	var asked, wrong []string
	if err := json.Unmarshal([]byte(got["asked"]), &asked); err != nil {
		t.Fatalf("pages that were asked for: %v", err)
	}
	if err := json.Unmarshal([]byte(got["wrong"]), &wrong); err != nil {
		t.Fatalf("what is wrong: %v", err)
	}
	t.Logf("seen: %s", got["seen"])
	for _, w := range wrong {
		t.Error(w)
	}
	for _, p := range all {
		if !slices.ContainsFunc(asked, func(a string) bool { return a == p || strings.HasPrefix(a, p+" ") }) {
			t.Errorf("%s was not looked at", p)
		}
	}
}

// consolePages returns the routes of the console's pages.
func consolePages(t *testing.T) (all []string) {
	t.Helper()
	b, err := os.ReadFile("../../../internal/web/console/routes.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`"GET (/[^"]*)", s\.(person|page)\(`).FindAllStringSubmatch(string(b), -1) {
		if !slices.Contains(noPages, m[1]) {
			all = append(all, m[1])
		}
	}
	if len(all) < 20 {
		t.Fatalf("found only %q", all)
	}
	return all
}
