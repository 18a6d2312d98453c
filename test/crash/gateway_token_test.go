package crash

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
)

// zephyrID is a board and 16 bytes of hardware ID, which is too long for a device's ID.
const zephyrID = "nucleo-f429zi-0123456789abcdef0123456789abcdef"

func (d *desk) newDevice(typ, id, gateway string) (token string) {
	var made struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices", keepmq.NewDevice{Type: typ, ID: id, Gateway: gateway}, &made)
	return made.Token
}

func (d *desk) controller(name string) string { return "/hawkbit/" + d.org + "/controller/v1/" + name }

// polls checks the answer to a hawkBit poll.
func (d *desk) polls(want, name, authorization string) {
	d.t.Helper()
	d.get(want, d.controller(name), "Authorization", authorization)
}

func (d *desk) gatewayToken(group, typ string) (id, authorization string) {
	var t keepmq.NewDownloadToken
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/artifact-tokens", keepmq.TokenTerms{Gateway: true, Group: group, DeviceType: typ}, &t)
	return t.ID, "GatewayToken " + t.Token
}

func TestControllerIDs(t *testing.T) {
	t.Parallel()
	d := newFleetDesk(t)
	d.typed("type create nucleo-f429zi", "")
	board := "TargetToken " + d.newDevice("nucleo-f429zi", "0123456789abcdef0123456789abcdef", "")
	sensor := "TargetToken " + d.welcome.Device.Token
	d.polls("200", zephyrID, board)
	d.polls("200", "sensor-1", sensor)
	d.polls("200", "sensor-sensor-1", sensor)

	wrong := d.answer(http.MethodGet, d.controller(zephyrID), "", "Authorization", sensor)
	d.newDevice("nucleo-f429zi", "sensor-1", "")
	for _, name := range []string{"sensor-1", "nobody", "-", "%00", "%ff-x", zephyrID + zephyrID} {
		d.polls("401", name, sensor)
		d.polls(wrong, name, sensor)
	}
	d.polls("200", "sensor:sensor-1", sensor)
}

func TestSharedGatewayToken(t *testing.T) {
	t.Parallel()
	d := newFleetDesk(t)
	d.typed("type create pump", "")
	for _, id := range []string{"in", "out", "disabled", "locked", "deleted"} {
		d.newDevice("pump", id, "")
	}
	d.typed("group create hall", "")
	d.typed("group add hall pump:in pump:disabled pump:locked pump:deleted sensor:sensor-1", "")
	d.typed("artifact token create --gateway --group hall --type pump", `Token: +\S{32}\nFor: +rollouts to all devices of type pump in group hall`)
	d.typed("artifact token create --gateway --group hal", `group "hal" not found`)
	d.typed("artifact token create --group hall", "only a gateway token has")
	d.typed("artifact token create --gateway --downloads 3", "takes no names")
	_, token := d.gatewayToken("hall", "pump")
	_, plain := d.token(keepmq.TokenTerms{})

	d.api.Call(http.MethodPatch, "/orgs/"+d.org+"/devices/pump/disabled", map[string]bool{"disabled": true}, nil)
	d.typed("lock create principal device:pump:locked --reason stolen", "")
	d.api.Call(http.MethodDelete, "/orgs/"+d.org+"/devices/pump/deleted", nil, nil)
	for name, want := range map[string]string{
		"pump:in": "200", "pump-in": "200", "pump:disabled": "403.*disabled", "pump:locked": "403.*a lock",
		"pump:out": "403.*covers no", "sensor:sensor-1": "403.*covers no", "pump:deleted": "403.*covers no", "nobody": "403.*covers no",
	} {
		d.polls(want, name, token)
	}
	d.polls("401", "pump:in", "GatewayToken ")
	d.polls("401", "sensor:sensor-1", "GatewayToken "+d.welcome.Device.Token)
	d.polls("403.*plain download token", "pump:in", "GatewayToken "+plain[len("?token="):])
	d.get("401", "/hawkbit/plain1/controller/v1/pump:in", "Authorization", token)

	d.api.Push(d.org, "firmware", "1", []byte("image"))
	d.polls("403", "pump:in/softwaremodules/firmware/artifacts/1", token) // no rollout offers it
	d.get("403.*this is a gateway token", "files/firmware/1?token="+token[len("GatewayToken "):])
	d.get("401", "files/firmware/1", "Authorization", token)

	d.api.Call(http.MethodDelete, "/orgs/"+d.org+"/groups/hall", nil, nil)
	d.typed("group create hall", "")
	d.typed("group add hall pump:in", "")
	d.polls("403.*covers no", "pump:in", token)
}

func TestGatewayTokensAreCutOff(t *testing.T) {
	t.Parallel()
	d := newFleetDesk(t)
	devices := "/orgs/" + d.org + "/devices/"
	d.typed("type create hub --gateway", "")
	first, second := "GatewayToken "+d.newDevice("hub", "first", ""), "GatewayToken "+d.newDevice("hub", "second", "")
	d.typed("group create hall", "")
	id, revoked := d.gatewayToken("", "")
	_, ofHall := d.gatewayToken("hall", "")
	cases := []struct {
		device, gateway, token string
		revoke                 func()
	}{
		{"revoked", "", revoked, func() { d.typed("artifact token delete --yes "+id, "Deleted") }},
		{"moved", "", ofHall, func() { d.typed("group remove hall sensor:moved", "") }},
		{"locked", "hub:first", first, func() { d.typed("lock create principal device:sensor:locked --reason stolen", "") }},
		{"detached", "hub:first", first, func() { d.typed("device detach sensor detached", "") }},
		{"rotated", "hub:second", second, func() { d.api.Call(http.MethodPost, devices+"hub/second/token", struct{}{}, nil) }},
	}
	for _, c := range cases {
		d.newDevice("sensor", c.device, c.gateway)
	}
	d.typed("group add hall sensor:moved", "")
	d.polls("200", "hub:first", first)
	for _, name := range []string{"hub:second", "sensor:rotated", "sensor:sensor-1", "sensor:nobody"} {
		d.polls("401.*gateway token is wrong", name, first)
	}

	// The file is larger than the sockets' buffers, so the server waits for its readers.
	d.api.Push(d.org, "firmware", "1", make([]byte, 24<<20))
	d.typed("rollout start firmware@1 --type sensor --phases 100%", "running")
	downloads := map[string]io.Reader{}
	for _, c := range cases {
		name := "sensor:" + c.device
		d.await(name+" gets the update", func() bool {
			return strings.Contains(d.answer(http.MethodGet, d.controller(name), "", "Authorization", c.token), "deploymentBase")
		})
		res := d.request(http.MethodGet, d.controller(name+"/softwaremodules/firmware/artifacts/1"), "", "Authorization", c.token)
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
