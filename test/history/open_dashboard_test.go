package history

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/keepmq/keepmq/test/desk"
)

func TestOpenDashboardFollowsChanges(t *testing.T) {
	t.Parallel()
	d := desk.NewFleet(t)
	call := func(method, path string, in, out any) { d.API.Call(method, "/orgs/"+d.Org+path, in, out) }
	call(http.MethodPost, "/alarm-rules", map[string]any{"name": "Too warm", "channel": "celsius", "above": 80, "for_seconds": 3}, nil)
	link, revoke := desk.ShareTable(call)
	board := desk.FollowLink(t, fmt.Sprint("localhost:", d.Server.HTTPSPort), d.TLS, link)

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
