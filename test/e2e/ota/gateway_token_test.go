package ota

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// zephyrID is a board and 16 bytes of hardware ID, which is too long for a device's ID.
const zephyrID = "nucleo-f429zi-0123456789abcdef0123456789abcdef"

func newDevice(d *fixture.Installation, typ, id, gateway string) (token string) {
	var made struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/devices", keepmq.NewDevice{Type: typ, ID: id, Gateway: gateway}, &made)
	return made.Token
}

func controller(d *fixture.Installation, name string) string {
	return "/hawkbit/" + d.Org + "/controller/v1/" + name
}

// polls checks the answer to a hawkBit poll.
func polls(d *fixture.Installation, want, name, authorization string) {
	d.T.Helper()
	d.Get(want, controller(d, name), "Authorization", authorization)
}

func gatewayToken(d *fixture.Installation, group, typ string) (id, authorization string) {
	var t keepmq.NewDownloadToken
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/artifact-tokens", keepmq.TokenTerms{Gateway: true, Group: group, DeviceType: typ}, &t)
	return t.ID, "GatewayToken " + t.Token
}

func TestControllerIDs(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("type create nucleo-f429zi", "")
	board := "TargetToken " + newDevice(d, "nucleo-f429zi", "0123456789abcdef0123456789abcdef", "")
	sensor := "TargetToken " + d.Initial.Device.Token
	polls(d, "200", zephyrID, board)
	polls(d, "200", "sensor-1", sensor)
	polls(d, "200", "sensor-sensor-1", sensor)

	wrong := d.Answer(http.MethodGet, controller(d, zephyrID), "", "Authorization", sensor)
	newDevice(d, "nucleo-f429zi", "sensor-1", "")
	for _, name := range []string{"sensor-1", "nobody", "-", "%00", "%ff-x", zephyrID + zephyrID} {
		polls(d, "401", name, sensor)
		polls(d, wrong, name, sensor)
	}
	polls(d, "200", "sensor:sensor-1", sensor)
}

func TestSharedGatewayToken(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("type create pump", "")
	for _, id := range []string{"in", "out", "disabled", "locked", "deleted"} {
		newDevice(d, "pump", id, "")
	}
	d.Typed("group create hall", "")
	d.Typed("group add hall pump:in pump:disabled pump:locked pump:deleted sensor:sensor-1", "")
	d.Typed("artifact token create --gateway --group hall --type pump", `Token: +\S{32}\nFor: +rollouts to all devices of type pump in group hall`)
	d.Typed("artifact token create --gateway --group hal", `group "hal" not found`)
	d.Typed("artifact token create --names fw --group hall", "only a gateway token has")
	d.Typed("artifact token create --gateway --downloads 3", "takes no names")
	_, token := gatewayToken(d, "hall", "pump")
	_, plain := downloadToken(d, keepmq.TokenTerms{})

	d.API.Call(http.MethodPatch, "/orgs/"+d.Org+"/devices/pump/disabled", map[string]bool{"disabled": true}, nil)
	d.Typed("lock create principal device:pump:locked --reason stolen", "")
	d.API.Call(http.MethodDelete, "/orgs/"+d.Org+"/devices/pump/deleted", nil, nil)
	for name, want := range map[string]string{
		"pump:in": "200", "pump-in": "200", "pump:disabled": "403.*disabled", "pump:locked": "403.*a lock",
		"pump:out": "403.*covers no", "sensor:sensor-1": "403.*covers no", "pump:deleted": "403.*covers no", "nobody": "403.*covers no",
	} {
		polls(d, want, name, token)
	}
	polls(d, "401", "pump:in", "GatewayToken ")
	polls(d, "401", "sensor:sensor-1", "GatewayToken "+d.Initial.Device.Token)
	polls(d, "403.*plain download token", "pump:in", "GatewayToken "+plain[len("?token="):])
	d.Get("401", "/hawkbit/plain1/controller/v1/pump:in", "Authorization", token)

	d.API.Push(d.Org, "firmware", "1", []byte("image"))
	polls(d, "403", "pump:in/softwaremodules/firmware/artifacts/1", token) // no rollout offers it
	d.Get("403.*this is a gateway token", "files/firmware/1?token="+token[len("GatewayToken "):])
	d.Get("401", "files/firmware/1", "Authorization", token)

	d.API.Call(http.MethodDelete, "/orgs/"+d.Org+"/groups/hall", nil, nil)
	d.Typed("group create hall", "")
	d.Typed("group add hall pump:in", "")
	polls(d, "403.*covers no", "pump:in", token)
}

func TestGatewayTokensAreCutOff(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	devices := "/orgs/" + d.Org + "/devices/"
	d.Typed("type create hub --gateway", "")
	first, second := "GatewayToken "+newDevice(d, "hub", "first", ""), "GatewayToken "+newDevice(d, "hub", "second", "")
	d.Typed("group create hall", "")
	id, revoked := gatewayToken(d, "", "")
	_, ofHall := gatewayToken(d, "hall", "")
	cases := []struct {
		device, gateway, token string
		revoke                 func()
	}{
		{"revoked", "", revoked, func() { d.Typed("artifact token delete --yes "+id, "Deleted") }},
		{"moved", "", ofHall, func() { d.Typed("group remove hall sensor:moved", "") }},
		{"locked", "hub:first", first, func() { d.Typed("lock create principal device:sensor:locked --reason stolen", "") }},
		{"detached", "hub:first", first, func() { d.Typed("device detach sensor detached", "") }},
		{"rotated", "hub:second", second, func() { d.API.Call(http.MethodPost, devices+"hub/second/token", struct{}{}, nil) }},
	}
	for _, c := range cases {
		newDevice(d, "sensor", c.device, c.gateway)
	}
	d.Typed("group add hall sensor:moved", "")
	polls(d, "200", "hub:first", first)
	for _, name := range []string{"hub:second", "sensor:rotated", "sensor:sensor-1", "sensor:nobody"} {
		polls(d, "401.*gateway token is wrong", name, first)
	}

	// The file is larger than the sockets' buffers, so the server waits for its readers.
	d.API.Push(d.Org, "firmware", "1", make([]byte, 24<<20))
	d.Typed("rollout start firmware@1 --type sensor --phases 100%", "running")
	downloads := map[string]io.Reader{}
	for _, c := range cases {
		name := "sensor:" + c.device
		d.Await(name+" gets the update", func() bool {
			return strings.Contains(d.Answer(http.MethodGet, controller(d, name), "", "Authorization", c.token), "deploymentBase")
		})
		res := d.Request(http.MethodGet, controller(d, name+"/softwaremodules/firmware/artifacts/1"), "", "Authorization", c.token)
		t.Cleanup(func() { res.Body.Close() })
		if res.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", name, res.Status)
		}
		downloads[name] = res.Body
		c.revoke()
	}
	<-time.After(time.Second) // what a revocation may take
	for name, body := range downloads {
		if _, err := io.Copy(io.Discard, body); err == nil {
			t.Errorf("the download of %s went on", name)
		}
	}
}
