package devices

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// Latest events and connections wait in memory for their commit, which a stop must not skip.
func TestStopStoresWhatWaits(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	var owner keepmq.AppWithToken
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/apps", keepmq.NewApp{Role: "owner"}, &owner)
	d.Watson(owner.Key, owner.Token, http.MethodPut, "/config/lec", `{"enabled": true}`)
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte(owner.Key+":"+owner.Token))
	device := "/api/v0002/device/types/" + d.Initial.Device.Type + "/devices/" + d.Initial.Device.ID
	isLatest := func(payload string) bool {
		answer := d.Answer(http.MethodGet, device+"/events/status", "", "Authorization", login)
		return strings.Contains(answer, base64.StdEncoding.EncodeToString([]byte(payload)))
	}
	const first, last = `{"celsius": 1}`, `{"celsius": 2}`
	d.Await("the cache is on", func() bool {
		d.Send(first)
		return isLatest(first)
	})
	d.Send(last)
	d.Server.Stop()
	d.Start()
	if !isLatest(last) {
		t.Error("the last event is lost")
	}
	d.Get("200 .*Disconnected by the", "/api/v0002/logs/connection?typeId="+d.Initial.Device.Type+"&deviceId="+d.Initial.Device.ID, "Authorization", login)
}
