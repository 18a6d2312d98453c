package watson

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

func TestDeviceTypes(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	var got deviceType
	f.ask(t, who, "POST", "/device/types", `{"id":"pump","classId":"Gateway","description":"Pumps","deviceInfo":{"manufacturer":"Acme","model":null},"metadata":{"floor": 3},"physicalInterfaceId":null}`).is(t, 201).into(t, &got)
	if got.ID != "pump" || got.Class != "Gateway" || got.Info.Manufacturer != "Acme" || string(got.Metadata) != `{"floor":3}` {
		t.Errorf("made: %+v", got)
	}
	f.ask(t, who, "PUT", "/device/types/pump", `{"description":null,"deviceInfo":{"model":"M1","manufacturer":null},"metadata":{}}`).is(t, 200).into(t, &got)
	if got.Description != "Pumps" || got.Info.Manufacturer != "Acme" || got.Info.Model != "M1" || string(got.Metadata) != "{}" {
		t.Errorf("changed: %+v", got)
	}
	f.ask(t, who, "POST", "/device/types", `{"id":"pump"}`).is(t, 409)
	for _, body := range []string{`{"id":"a b"}`, `{"id":"a","classId":"Thing"}`, `{"id":"a","metadata":[]}`, `{"id":"a","metadata":"x"}`, `{"id":"a","deviceInfo":7}`,
		`{"id":"a","deviceInfo":{"model":"\u001b[2J"}}`, `{"id":"a","metadata":{"x":"` + strings.Repeat("x", 9000) + `"}}`, `{"id":7}`, `{`, ``, `null`} {
		f.ask(t, who, "POST", "/device/types", body).is(t, 400)
	}
	f.ask(t, who, "POST", "/device/types/pump/devices", `{"deviceId":"p1"}`).is(t, 201)
	f.ask(t, who, "DELETE", "/device/types/pump", nil).is(t, 409) // as long as there are devices
	f.ask(t, who, "DELETE", "/device/types/pump/devices/p1", nil).is(t, 204)
	f.ask(t, who, "DELETE", "/device/types/pump", nil).is(t, 204)
	f.ask(t, who, "GET", "/device/types/pump", nil).is(t, 404)
}

func TestDevices(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.ask(t, who, "POST", "/device/types", `{"id":"pump"}`).is(t, 201)
	const devices, one = "/device/types/pump/devices", "/device/types/pump/devices/p1"
	var got device
	f.ask(t, who, "POST", devices, `{"deviceId":"p1","authToken":"Passw0rd!","deviceInfo":{"serialNumber":"123"},"metadata":null}`).is(t, 201).into(t, &got)
	if got.Client != "d:ours00:pump:p1" || got.Token != "Passw0rd!" || got.Info.SerialNumber != "123" || got.Registration.Auth == nil || got.Registration.Auth.ID != who.key {
		t.Errorf("made: %+v", got)
	}
	f.ask(t, who, "POST", devices, `{"deviceId":"p1"}`).is(t, 409)
	f.ask(t, who, "POST", devices, `{"deviceId":"p2"}`).is(t, 201).into(t, &got)
	if len(got.Token) < 18 {
		t.Errorf("the new token is %q", got.Token)
	}
	for _, token := range []string{"short", strings.Repeat("x1", 20), "pässword", "aaaaaaaaa", "with a space", "device-p3"} {
		f.ask(t, who, "POST", devices, map[string]string{"deviceId": "device-p3", "authToken": token}).is(t, 400)
	}
	if strings.Contains(f.log.String(), "Passw0rd!") {
		t.Error("the log has a token")
	}
	got = device{}
	f.ask(t, who, "PUT", one, `{"status":{"alert":{"enabled":true}},"deviceInfo":{"fwVersion":"2"},"metadata":{"a":1},"extensions":{"b":{}}}`).is(t, 200)
	f.ask(t, who, "PUT", one, `{"status":null,"deviceInfo":null,"metadata":null}`).is(t, 200)
	f.ask(t, who, "GET", one, nil).is(t, 200).into(t, &got)
	if !got.Status.Alert.Enabled || got.Status.Alert.Timestamp == nil || got.Info.FirmwareVersion != "2" || got.Info.SerialNumber != "123" || string(got.Metadata) != `{"a":1}` ||
		string(got.Extensions) != `{"b":{}}` || got.Token != "" || got.Refs.Location != base+one+"/location" {
		t.Errorf("changed: %+v", got)
	}
	f.ask(t, who, "GET", one+"/devices", nil).is(t, 404) // it is no gateway
	f.ask(t, who, "DELETE", one, nil).is(t, 204)
	f.ask(t, who, "DELETE", one, nil).is(t, 404)
	f.ask(t, who, "GET", "/device/types/none/devices", nil).is(t, 404)
}

// A list comes in pages, each with the number of all, and none is there twice.
func TestBookmarks(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	for i := range 3 {
		f.ask(t, who, "POST", "/device/types", fmt.Sprintf(`{"id":"t%d"}`, i)).is(t, 201)
		for j := range 3 {
			f.ask(t, who, "POST", fmt.Sprintf("/device/types/t%d/devices", i), fmt.Sprintf(`{"deviceId":"d%d"}`, j)).is(t, 201)
		}
	}
	for path, want := range map[string]int{"/bulk/devices?_sort=typeId,deviceId&": 9, "/bulk/devices?typeId=t1&": 3, "/device/types/t2/devices/?_sort=deviceId&": 3, "/device/types?": 3} {
		seen, bookmark := map[string]bool{}, ""
		for range 10 {
			var l list[struct{ ID, TypeID, DeviceID string }]
			f.ask(t, who, "GET", path+"_limit=2&_bookmark="+bookmark, nil).is(t, 200).into(t, &l)
			if l.Meta.Total != int64(want) {
				t.Errorf("%s: %d rows in all, want %d", path, l.Meta.Total, want)
			}
			for _, x := range l.Results {
				seen[x.ID+x.TypeID+x.DeviceID] = true
			}
			if bookmark = l.Bookmark; bookmark == "" {
				break
			}
		}
		if len(seen) != want || bookmark != "" {
			t.Errorf("%s: saw %d of %d", path, len(seen), want)
		}
	}
	for _, query := range []string{"_limit=0", "_limit=x", "_bookmark=x", "_bookmark=9.x", "_sort=-typeId,deviceId", "_sort=metadata.a", "metadata.a=", "gatewayId=", "extensions.a=x"} {
		f.ask(t, who, "GET", "/bulk/devices?"+query, nil).is(t, 400)
	}
}
