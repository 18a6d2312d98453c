package desired

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

const (
	delta    = "iot-2/state/delta"
	reported = "iot-2/state/reported"
)

func TestDeviceGetsWhatItMissedAndThenEachChange(t *testing.T) {
	f := start(t, nil)
	f.set(`{"interval":10,"mode":"eco"}`)
	f.set(`{"interval":30}`)
	login := f.loginOf("7")
	login.Version = mqtt.V311
	device := f.dial(login, delta)
	device.gets(delta, `{"version":2,"state":{"interval":30,"mode":"eco"}}`)
	device.sends(reported, `{"interval":30.0,"mode":"eco","serial":18446744073709551617}`+"\x00")
	if state := f.has(3, `{"interval":30.0,"mode":"eco","serial":18446744073709551617}`); len(state.Delta) > 0 {
		t.Errorf("it lags in %s", state.Delta.JSON())
	}
	for i := range 10 {
		f.set(fmt.Sprintf(`{"interval":%d}`, i))
	}
	for i := range 10 {
		device.gets(delta, fmt.Sprintf(`{"version":%d,"state":{"interval":%d}}`, 4+i, i))
	}
	device.Abort()

	f.set(`{"interval":null}`)
	f.dial(login, delta).gets(delta, `{"version":14,"state":{}}`)
	f.dial(login, "iot-2/state/desired").gets("desired", `{"version":14,"state":{"mode":"eco"}}`)
}

func TestResumedSessionGetsItsDifference(t *testing.T) {
	f := start(t, nil)
	login := f.loginOf("7")
	login.Version, login.CleanStart = mqtt.V311, false
	first := f.dial(login, delta)
	first.gets(delta, `"version":0`)
	f.set(`{"a":1}`)
	first.gets(delta, `{"a":1}`)
	first.Abort()
	f.dial(login).gets(delta, `{"version":1,"state":{"a":1}}`)
}

func TestReportsCauseNoLoop(t *testing.T) {
	f := start(t, nil)
	f.set(`{"a":1,"b":1}`)
	device := f.dial(f.loginOf("7"), delta)
	device.gets(delta, `{"a":1,"b":1}`)
	device.sends(reported, `{"a":1,"b":0}`) // it cannot change b
	device.sends(reported, `{"b":2}`)
	device.sends(reported, `{"b":2}`)
	f.has(3, `{"a":1,"b":2}`)

	// Each of the two settings undoes the other.
	for i := range driftBurst + 1 {
		device.sends(reported, fmt.Sprintf(`{"a":%d,"b":%d}`, i%2, 1-i%2))
		if i < driftBurst {
			device.gets(delta, fmt.Sprintf(`"version":%d,`, 4+i))
		}
	}
	f.set(`{"last":true}`)
	device.gets(delta, `"last":true`)

	f.seconds.Add(60)
	device.sends(reported, `null`) // after a factory reset
	device.gets(delta, `{"a":1,"b":1,"last":true}`)
}

func TestBadReportsAreRefused(t *testing.T) {
	f := start(t, nil)
	device := f.dial(f.loginOf("7"))
	device.isRefused(reported, `{"a":`, "not valid JSON in line 1")
	device.isRefused(reported, `30`, "must be a JSON object")
	device.isRefused(delta, `{}`, "not allowed")
	f.diskFull.Store(true)
	device.isRefused(reported, `{"a":1}`, "unavailable")
	f.diskFull.Store(false)
	f.has(0, `{}`)

	half := strings.Repeat("x", 40_000)
	device.sends(reported, `{"a":"`+half+`"}`)
	device.isRefused(reported, `{"b":"`+half+`"}`, "may have 65536")
	f.seconds.Add(60)
	for i := range writeBurst {
		device.sends(reported, fmt.Sprintf(`{"a":%d}`, i))
	}
	device.isRefused(reported, `{"a":"again"}`, "2 times a second")
	device.sends(reported, `{"a":29}`) // nothing new, so it costs nothing
	f.seconds.Add(1)
	device.sends(reported, `{"a":"again"}`)
	f.has(2+writeBurst, `{"a":"again"}`)
}

func TestGatewayServesOnlyItsDevices(t *testing.T) {
	f := start(t, nil)
	f.newType(records.DeviceType{ID: "hub", Class: records.ClassGateway})
	f.newDevice(records.Device{Type: "hub", ID: "h"})
	f.newDevice(records.Device{Type: "pump", ID: "8", Gateway: "hub:h"})
	f.setDefaults(Target{Type: "pump"}, `{"a":1}`)
	login := f.loginOf("h")
	login.ClientID = "g:" + string(f.org) + ":hub:h"
	gateway := f.dial(login, "iot-2/type/pump/id/+/state/delta")
	gateway.gets("id/8/state/delta", `{"a":1}`)
	gateway.sends("iot-2/type/pump/id/8/state/reported", `{"a":1}`)
	gateway.isRefused("iot-2/type/pump/id/7/state/reported", `{"a":1}`, "not allowed")
	f.set(`{"secret":1}`)

	// A device that is attached later gets its state through the subscription that is there.
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		f.serveChangedDevices(t.Context())
	}()
	f.newDevice(records.Device{Type: "pump", ID: "9", Gateway: "hub:h"})
	for m := gateway.next(); !strings.Contains(m.Topic, "/9/"); m = gateway.next() {
		if !strings.Contains(m.Topic, "/8/") { // the change of the defaults may reach it after it has subscribed
			t.Fatalf("the gateway got %s", m.Topic)
		}
	}
}

func TestOwnTopics(t *testing.T) {
	f := start(t, &mapping.Mapping{Events: []string{"site/{device}/{channel...}"}, State: "site/{device}/state", Confine: true})
	f.newDevice(records.Device{Type: "pump", ID: "8"})
	f.set(`{"a":1}`)
	device := f.dial(f.loginOf("7"), "site/7/#")
	device.gets("site/7/state/delta", `{"a":1}`)
	device.gets("site/7/state/desired", `{"a":1}`)
	device.sends("site/7/state/reported", `{"a":1}`)
	f.dial(f.loginOf("8")).isRefused("site/7/state/reported", `{"a":2}`, "not allowed")

	// An MQTT user may use every topic, and still neither reports for a device nor poses as the server.
	_, password, err := f.registry.Users.CreateUser(t.Context(), f.admin, records.User{Org: f.org, Name: "other"})
	require.OK(t, err)
	login := f.loginOf("other")
	login.Password = password
	other := f.dial(login, "#")
	other.isRefused("site/7/state/reported", `{"a":2}`, "does not speak for it")
	other.isRefused("site/7/state/delta", `{"a":2}`, "only the server")
	f.set(`{"secret":1}`)
	device.gets("delta", "secret")
	device.sends("site/7/last", "1")
	other.gets("site/7/last", "1")
	f.has(3, `{"a":1}`)

	require.OK(t, f.registry.Devices.SetDeviceDisabled(t.Context(), f.admin, f.org, "pump", "7", true))
	select {
	case <-device.Done():
	case <-time.After(timeout):
		t.Error("a disabled device stays connected")
	}
	_, err = f.registry.Devices.SetMapping(t.Context(), f.admin, f.org, "pump", &mapping.Mapping{State: "site/+/{device}"})
	f.refused(err, errs.Invalid, "cannot have + or #")
}
