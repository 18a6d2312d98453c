package history

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

func TestOpenDashboardFollowsChanges(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	call := func(method, path string, in, out any) { d.API.Call(method, "/orgs/"+d.Org+path, in, out) }
	call(http.MethodPost, "/alarm-rules", map[string]any{"name": "Too warm", "channel": "celsius", "above": 80, "for_seconds": 3}, nil)
	link, revoke := fixture.ShareTable(call)
	board := fixture.FollowLink(t, fmt.Sprint("localhost:", d.Server.HTTPSPort), d.TLS, link)

	d.Keepmq("", "state", "set", "sensor:sensor-1", "on=true")
	board.Awaits("^event: latest")
	d.Send(`{"celsius": 91.5, "kw": 2}`)
	board.Awaits(`<b>91\.5`)
	board.Awaits("Too warm")
	d.AwaitingCommands()
	board.Awaits("Online")
	d.Keepmq("", "device", "create", "sensor", "007")
	board.Awaits(">007 ")
	revoke()
	board.Awaits("^event: bye")

	d.Keepmq(`(?s)Raised \(Asia/Tokyo\).*,Too warm,sensor:sensor-1,medium,active,`, "alarm", "export", "--all", "--zone", "Asia/Tokyo")
	d.Keepmq(`clearing\r\n$`, "alarm", "export", "--rule", "Another")
	d.Keepmq(`(?s)"=""007""";.*;91,5;°C;.*;2;`, "device", "export", "--channel", "celsius", "--channel", "kw", "--decimal", "comma")
	d.Keepmq(`,celsius,91\.5,°C,.*\+09:00,`, "history", "export", "sensor-1", "--format", "spreadsheet", "--zone", "Asia/Tokyo")
	for path, want := range map[string]string{
		"device-export?where=(": "^4", "alarm-export?zone=Mars": "^4", "readings/export?decimal=comma": "^422.*need the format",
		"readings/export?format=spreadsheet&device=nobody": "^404",
	} {
		d.Get(want, "/api/v1/orgs/"+d.Org+"/"+path, "Authorization", "Bearer "+d.API.Token())
	}
}

func TestDownloadOfAPanel(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	start := time.Date(2025, 10, 24, 0, 0, 0, 0, time.UTC)
	readings := map[string]any{
		"device": "sensor-1", "channel": "kwh",
		"times": []int64{start.UnixMilli(), start.Add(100 * time.Hour).UnixMilli()}, "values": []int{500, 650},
	}
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/readings", readings, nil)
	const plant = `{"name": "Plant", "zone": "Europe/Berlin", "sharing": {"audience": "org"}, "panels": [
		{"kind": "consumption", "title": "Energy", "step": "day", "range": "today", "sources": [{"channel": "kwh"}]}]}`
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/dashboards", json.RawMessage(plant), nil)
	d.Keepmq(`(?s)From \(Europe/Berlin\).*\n2025-10-26 00:00:00;2025-10-27 00:00:00;37,5;37,5;yes;`,
		"dashboard", "download", "Plant", "energy", "--since", "2025-10-26", "--until", "2025-10-27", "--decimal", "comma")
	d.Keepmq("reports on-change", "type", "channel", "sensor", "kwh", "--reports", "on-change")
	d.Keepmq(`00:00:00,0,0,,`, "dashboard", "download", "Plant", "1")
}
