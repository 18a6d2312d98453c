package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
)

// initiate asks a device to do something, and waits until that is done.
func (o *org) initiate(t *testing.T, action string, parameters map[string]string, devices ...string) {
	t.Helper()
	all := []map[string]string{}
	for i := 0; i+1 < len(devices); i += 2 {
		all = append(all, map[string]string{"type": devices[i], "id": devices[i+1]})
	}
	var made struct{ ID string }
	o.call(t, http.MethodPost, o.path("/requests"), map[string]any{"action": action, "parameters": parameters, "devices": all}, &made)
	eventually(t, func() error {
		var now struct {
			Items []struct{ ID, Status, Message string }
		}
		o.call(t, http.MethodGet, o.path("/requests/"+made.ID+"/devices"), nil, &now)
		for _, d := range now.Items {
			if d.Status != "succeeded" {
				return fmt.Errorf("%s of %s: %s %s", action, d.ID, d.Status, d.Message)
			}
		}
		return nil
	})
}

// The trace of a device that gets new firmware, as the SDK's own device goes through
// it: what is sent, in which order, and with which codes.
var traceFirmware = []string{
	"> mgmt/manage", "< response 200",
	"< device/update", "> response 204", "< observe", "> response 200",
	"< mgmt/initiate/firmware/download", "> notify state 1", "> response 202", "> notify state 2",
	"< cancel", "> response 200",
	"< observe", "> response 200",
	"< mgmt/initiate/firmware/update", "> notify updateStatus 1", "> response 202", "> notify state 0", "> notify updateStatus 0",
	"< cancel", "> response 200",
	"< mgmt/initiate/device/reboot",
}

func TestManagedDevice(t *testing.T) {
	t.Parallel()
	s := start(t)
	o := s.org(t, "iot-2")
	d := node(t, s, map[string]any{"test": "device", "device": o.sensors(t, "one")[0]}, "-r", "./point.cjs", "manage.mjs")
	same(t, "manage", string(d.next("managed")), "200")
	o.initiate(t, "firmware/download", map[string]string{"uri": "https://example.com/fw", "version": "2.0"}, "sensor", "one")
	o.initiate(t, "firmware/update", nil, "sensor", "one")
	o.initiate(t, "device/reboot", nil, "sensor", "one")
	want, _ := json.Marshal(traceFirmware)
	same(t, "trace", compact(t, d.next("firmware")), string(want))
	o.initiate(t, "device/factoryReset", nil, "sensor", "one")
	o.call(t, http.MethodPut, o.path("/action-bundles/lamp"), map[string]any{"actions": map[string]any{"blink": []any{map[string]string{"name": "times"}}}}, nil)
	o.initiate(t, "lamp/blink", map[string]string{"times": "3"}, "sensor", "one")
	same(t, "reports", compact(t, d.next("reports")), "[200,200,200]")

	var managed struct {
		Supports []string
		Firmware struct {
			Version string
			State   int
			Update  int `json:"update_status"`
		}
	}
	o.call(t, http.MethodGet, o.path("/devices/sensor/one/management"), nil, &managed)
	same(t, "managed", managed, "{[deviceActions firmwareActions lamp] {2.0 0 0}}")
	var place struct{ Longitude, Latitude float64 }
	o.call(t, http.MethodGet, o.path("/devices/sensor/one/location"), nil, &place)
	same(t, "location", place, "{-0.25 51.5}")
	var noted struct {
		Log []struct {
			Message string
			Data    []byte
		}
		ErrorCodes []struct{ Code int } `json:"error_codes"`
	}
	o.call(t, http.MethodGet, o.path("/devices/sensor/one/diagnostics"), nil, &noted)
	if len(noted.Log) != 1 || noted.Log[0].Message != "hot" || string(noted.Log[0].Data) != "hello" || len(noted.ErrorCodes) != 1 || noted.ErrorCodes[0].Code != 7 {
		t.Errorf("diagnostics are %+v", noted)
	}
	o.call(t, http.MethodPut, o.path("/devices/sensor/one/location"), map[string]float64{"longitude": 13, "latitude": 55.5}, nil)
	same(t, "located", compact(t, d.next("located")), "[13,55.5]")
	if _, err := fmt.Fprintln(d.input, "go on"); err != nil {
		t.Fatal(err)
	}
	same(t, "end", compact(t, d.next("end")), "[200,200,200,200,200,200]")
	if code, rest := d.exit(); code != 0 {
		t.Errorf("the script ended with code %d: %q", code, rest)
	}
	if err := s.api.Do(http.MethodGet, o.path("/devices/sensor/one/management"), nil, nil); err == nil {
		t.Error("the device is managed still")
	}
}

func TestManagedGateway(t *testing.T) {
	t.Parallel()
	s := start(t)
	o := s.org(t, "iot-2")
	o.call(t, http.MethodPost, o.path("/types"), map[string]string{"id": "gw", "class": "Gateway"}, nil)
	o.sensors(t, "one")
	gateway := o.device(t, "gw", "g1", "")
	o.device(t, "sensor", "attached", "gw:g1")
	g := node(t, s, map[string]any{"test": "gateway", "gateway": gateway}, "-r", "./point.cjs", "manage.mjs")
	same(t, "managed", compact(t, g.next("managed")), `[["gw","g1","manage",200],["sensor","attached","manage",200]]`)
	o.initiate(t, "device/reboot", nil, "gw", "g1", "sensor", "attached")
	same(t, "restarted", compact(t, g.next("restarted")), `["\u003c type/gw/id/g1/mgmt/initiate/device/reboot","\u003c type/gw/id/g1/response 200","\u003c type/gw/id/g1/response 200",`+
		`"\u003c type/sensor/id/attached/mgmt/initiate/device/reboot","\u003c type/sensor/id/attached/response 200","\u003c type/sensor/id/attached/response 200"]`)
}

func TestManagementREST(t *testing.T) {
	t.Parallel()
	const domain = "localhost" // the default, for which Node accepts no wildcard
	s := start(t)
	o := s.org(t, "iot-2")
	const want = `[0,[true],"device/reboot",1,true,404]`
	node(t, s, map[string]any{"test": "rest", "domain": domain, "org": o.id, "device": o.sensors(t, "one")[0], "app": o.app(t, "rest")}, "-r", "./point.cjs", "manage.mjs").
		check(map[string]string{"wiotp": want, "ibmiotf": want})
}
