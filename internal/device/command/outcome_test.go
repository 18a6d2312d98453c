package command

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

func (f *fixture) hasOutcome(id string, status Status, doubt Doubt, reply string) {
	f.t.Helper()
	if c := f.becomes(id, status, ""); c.Doubt != doubt || string(c.Reply) != reply {
		f.t.Errorf("%s has the doubt %q and the reply %q, want %q and %q", c.Name, c.Doubt, c.Reply, doubt, reply)
	}
}

func (f *fixture) declare(text string) {
	f.t.Helper()
	_, err := f.Declare(f.t.Context(), f.admin, f.org, "pump", text)
	require.OK(f.t, err)
}

// r-map/rmap #439
func TestLateAndLostReplies(t *testing.T) {
	f := start(t)
	device := f.connect(mqtt.V5, 1)
	deliver := func() string {
		id := f.send("stop", "")
		device.takes(stopTopic)
		f.becomes(id, Delivered, "")
		return id
	}
	late := deliver()
	f.ahead.Add(int64(2 * time.Hour))
	device.reply(stopReply, "", "NACK\x00")
	f.hasOutcome(late, Failed, "", "NACK")

	lost := deliver()
	f.ahead.Add(int64(2 * time.Hour))
	second := deliver()
	device.reply(stopReply, "", "OK")
	f.hasOutcome(lost, Delivered, Ambiguous, "OK")
	f.hasOutcome(second, Delivered, Ambiguous, "OK")
	f.ahead.Add(int64(minReplyTimeout))
	for _, doubt := range []Doubt{Assumed, ""} {
		id := deliver()
		device.reply(stopReply, "", "OK")
		f.hasOutcome(id, Succeeded, doubt, "OK")
	}
	device.reply(stopReply, lost, "NACK")
	f.hasOutcome(lost, Failed, "", "NACK")
}

func TestDeclaredReplies(t *testing.T) {
	f := start(t)
	f.declare(`{"id_field": "id", "replies": {"success": "s = 2", "running": "s = 1"}, "commands": [{"name": "stop"}, {"name": "next", "no_reply": true}]}`)
	device := f.connect(mqtt.V311, 1)
	id := f.send("stop", "")
	device.takes(stopTopic)
	for i, status := range []Status{Delivered, Succeeded} {
		reply := fmt.Sprintf(`{"id": %q, "s": %d}`, id, i+1)
		device.reply(stopReply, "", "\uFEFF"+reply+"\x00")
		f.hasOutcome(id, status, "", reply)
	}
	id = f.send("next", "")
	device.takes(nextTopic)
	if f.becomes(id, Delivered, "").CanReply {
		t.Error("a reply is awaited that never comes")
	}
}

func TestUnsubscribedCommandIsOvertaken(t *testing.T) {
	f := start(t)
	f.declare(`{"strict_order": true}`)
	misspelt, stop := f.send("stpo", ""), f.send("stop", "1")
	f.becomes(stop, Queued, "offline")
	device := f.dial(mqtt.V311, "d:"+string(f.org)+":pump:7", "use-token-auth", f.token, stopTopic, 1)
	f.becomes(misspelt, Queued, "connected, but does not subscribe to iot-2/cmd/stpo/fmt/json")
	held := f.becomes(stop, Queued, "behind the command "+misspelt)
	if m, err := (source{f.Service}).Next(t.Context(), held.Device); err != nil || len(m.Later) > 0 {
		t.Errorf("in strict order, %+v may be overtaken: %v", m, err)
	}
	require.OK(t, f.Undeclare(t.Context(), f.admin, f.org, "pump"))
	f.send("stop", "2")
	for _, want := range []string{"1", "2"} {
		if got := string(device.takes(stopTopic).Payload); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	require.OK(t, f.registry.Devices.SetDeviceDisabled(t.Context(), f.admin, f.org, "pump", "7", true))
	f.becomes(misspelt, Queued, "disabled")
}

func TestUnansweredWrite(t *testing.T) {
	f := start(t)
	id := f.send("write", `{"point": "pump.setpoint", "value": 2.5}`)
	f.connect(mqtt.V5, 1).takes("iot-2/cmd/write/fmt/json")
	f.hasOutcome(id, Delivered, "", "")
	f.ahead.Store(int64(2 * time.Hour))
	f.hasOutcome(id, Delivered, Unknown, "")
	if _, _, ok := (Command{Name: "write", Payload: []byte(`{"point": "pin", "value": "s3cret"}`)}).write(); ok {
		t.Error("a text would reach the audit log")
	}
}

func TestCommandFindsTheDevicesTemplate(t *testing.T) {
	f := start(t)
	topics := mapping.Mapping{Events: []string{"a/tele/{device}"}, Commands: []string{"cmnd/a/{device}/{command}", "a/{device}/cmnd/{command}"}}
	f.newOrg(records.ProfilePlain, records.DeviceType{ID: "pump", Mapping: &topics})
	f.newDevice(records.Device{Type: "pump", ID: "7"})
	_, password, err := f.registry.Users.CreateUser(t.Context(), f.admin, records.User{Org: f.org, Name: "7", Rules: records.Everything()})
	require.OK(t, err)
	id := f.send("POWER", "ON")
	f.dial(mqtt.V311, "7", string(f.org)+"/7", password, "a/7/cmnd/#", 1).takes("a/7/cmnd/POWER")
	f.becomes(id, Delivered, "")
}
