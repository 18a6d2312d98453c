package crash

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/mailbox"
)

// A gateway is stolen, and the server's disk fills up and the server is killed along the way.
func TestStolenGateway(t *testing.T) {
	t.Parallel()
	if !root(t) {
		return
	}
	mail, dir := mailbox.New(t, mailbox.Options{}), ramDisk(t, 256)
	d := newDesk(t, dir, "--config", mail.Config(t))
	d.org = d.s.Org
	var gateway struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/types", map[string]string{"id": "hub", "class": "Gateway"}, nil)
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices", map[string]string{"type": "hub", "id": "gateway-7"}, &gateway)
	d.api.Call(http.MethodPatch, "/orgs/"+d.org+"/devices/sensor/sensor-1", map[string]string{"gateway": "hub:gateway-7"}, nil)
	d.keepmq("ops@example.com", "alert", "emails", "ops@example.com")
	stolen := account{"g:" + d.org + ":hub:gateway-7", "use-token-auth", gateway.Token}
	connects := func(want bool) *wire {
		t.Helper()
		c, ack := d.raw(stolen, mqtt.V5, true, 0)
		t.Cleanup(c.close)
		if got := ack != nil && ack.Code == mqtt.Success; got != want {
			t.Fatalf("the gateway connects: %v", got)
		}
		return c
	}
	thief := connects(true)
	thief.write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "iot-2/type/+/id/+/cmd/+/fmt/+"}}})
	thief.next()
	thief.write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("iot-2/type/sensor/id/sensor-1/evt/forged/fmt/json"), Payload: []byte("{}")})
	thief.acknowledgement()
	const did = `(?s)1 connection.*receive +\S.* iot-2/type/sensor/id/sensor-1/cmd/.*127\.0\.0\.1 +token:1 .*publish +\S+/evt/forged/.*subscribe +iot-2/type/\+`
	d.keepmq(did, "explain", "reach", "gateway-7", "--since", "2026-01-01 08:00")
	d.keepmq(`"nobody" not found; give a device id`, "explain", "reach", "nobody")
	d.keepmq(`not found`, "explain", "reach", "gateway-7", "--org", "plain1")
	d.keepmq(`since must be .* before`, "explain", "reach", "gateway-7", "--since", "2999-01-01")
	d.keepmq(`there is no incident`, "incident", "contain")
	d.s.Stop()
	d.start()
	d.keepmq(did, "explain", "reach", "gateway-7")

	thief = connects(true)
	free := fill(t, dir, 0)
	d.keepmq(`Status page: +https://`, "incident", "open", "Stolen gateway", "--credential", "gateway-7")
	d.keepmq(`(?s)planned +Lock device:hub:gateway-7.*nothing was changed`, "incident", "contain")
	d.keepmq(`(?s)1 +done +Lock.*2 +done +Revoke the token.*owners have been told`, "incident", "contain", "--yes")
	if _, ok := thief.next().(*mqtt.Disconnect); !ok {
		t.Error("the thief is still connected")
	}
	d.s.Kill()
	free()
	d.start()
	connects(false)
	d.keepmq(`2 +undone`, "incident", "undo")
	d.keepmq(`1 +undone`, "incident", "undo", "1")
	connects(true)
	d.keepmq(`New token \(shown once\): +\S{20}`, "incident", "contain", "--yes", "--replace")
	connects(false)
	d.keepmq(`Sent`, "incident", "update", "Replaced on site")
	d.await("the update arrives", func() bool {
		return slices.ContainsFunc(mail.All("ops@example.com"), func(l mailbox.Letter) bool { return strings.Contains(l.Text, "Replaced on site") })
	})
	d.keepmq(`Closed`, "incident", "close")
	d.keepmq(`(?s)device\.create.*First use from 127.*Administrator +open.*device\.revoke.*Replaced on site.*resolved`, "incident", "show")
	d.keepmq(`Saved`, "incident", "report", "--to", "incident.zip")
	var audit struct {
		Key string `json:"verifier_key"`
	}
	d.api.Call(http.MethodGet, "/audit/checkpoint", nil, &audit)
	d.s.Kill()
	d.keepmq(`"Stolen gateway" .* is genuine`, "incident", "verify", "incident.zip", "--verifier-key", audit.Key)
}
