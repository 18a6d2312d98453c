package watson

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// withGateways returns a fixture with the types meter and box, and the gateways box:b1 and box:b2.
func withGateways(t *testing.T) (*fixture, key) {
	t.Helper()
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.ask(t, who, "POST", "/device/types", `{"id":"meter"}`).is(t, 201)
	f.ask(t, who, "POST", "/device/types", `{"id":"box","classId":"Gateway"}`).is(t, 201)
	f.ask(t, who, "POST", "/device/types/box/devices", `{"deviceId":"b1"}`).is(t, 201)
	f.ask(t, who, "POST", "/bulk/devices/add", `[{"typeId":"box","deviceId":"b2"}]`).is(t, 201)
	return f, who
}

func (f *fixture) stored(t *testing.T, typ, id string) records.Device {
	t.Helper()
	d, err := f.registry.Devices.Device(t.Context(), root, f.ours, typ, id)
	require.OK(t, err)
	return d
}

func TestNewGatewaysArePrivileged(t *testing.T) {
	f, who := withGateways(t)
	_, _, err := f.registry.Devices.CreateDevice(t.Context(), root, records.Device{Org: f.ours, Type: "box", ID: "native"})
	require.OK(t, err)
	f.ask(t, who, "PUT", "/device/types/box/devices/native", `{"metadata":{"a":1}}`).is(t, 200)
	for id, want := range map[string]string{"b1": privilegedGateway, "b2": privilegedGateway, "native": standardGateway} {
		var got deviceRoles
		f.ask(t, who, "GET", "/authorization/devices/g:ours00:box:"+id+"/roles", nil).is(t, 200).into(t, &got)
		if len(got.Roles) != 1 || got.Roles[0].ID != want {
			t.Errorf("%s has the roles %v, want %s", id, got.Roles, want)
		}
	}
}

func TestGatewayFieldsAttach(t *testing.T) {
	f, who := withGateways(t)
	const meters = "/device/types/meter/devices"
	attached := func(id, want string) {
		t.Helper()
		if got := f.stored(t, "meter", id).Gateway; got != want {
			t.Errorf("%s is attached to %q, want %q", id, got, want)
		}
	}
	var got device
	f.ask(t, who, "POST", meters, `{"deviceId":"m1","gatewayTypeId":"box","gatewayId":"b1"}`).is(t, 201).into(t, &got)
	attached("m1", "box:b1")
	if got.GatewayType != "box" || got.GatewayID != "b1" {
		t.Errorf("created: %+v", got)
	}

	var results []bulkResult
	f.ask(t, who, "POST", "/bulk/devices/add", `[{"typeId":"meter","deviceId":"m2","gatewayTypeId":"box","gatewayId":"later"},
		{"typeId":"meter","deviceId":"m3","gatewayTypeId":"box","gatewayId":"none"},{"typeId":"box","deviceId":"later"}]`).is(t, 202).into(t, &results)
	attached("m2", "box:later")
	if !results[0].Success || results[1].Success || results[1].ID != "m3" || !results[2].Success {
		t.Errorf("results: %+v", results)
	}

	f.ask(t, who, "PUT", meters+"/m1", `{"gatewayTypeId":"box","gatewayId":"b2","metadata":{"a":1}}`).is(t, 200).into(t, &got)
	if got.GatewayID != "b2" || string(got.Metadata) != `{"a":1}` {
		t.Errorf("moved: %+v", got)
	}
	f.ask(t, who, "PUT", meters+"/m1", `{"gatewayTypeId":null,"gatewayId":null}`).is(t, 200)
	attached("m1", "box:b2")
	f.ask(t, who, "PUT", "/bulk/devices/update", `[{"typeId":"meter","deviceId":"m2","gatewayTypeId":"","gatewayId":""}]`).is(t, 200)
	attached("m2", "")

	other := f.key(t, f.theirs, rbac.All)
	f.ask(t, other, "POST", "/device/types", `{"id":"box","classId":"Gateway"}`).is(t, 201)
	f.ask(t, other, "POST", "/device/types/box/devices", `{"deviceId":"theirs"}`).is(t, 201)
	for _, fields := range []string{
		`"gatewayId":"b1"`,
		`"gatewayTypeId":"box"`,
		`"gatewayTypeId":"box","gatewayId":"theirs"`,
		`"gatewayTypeId":"meter","gatewayId":"m2"`,
	} {
		f.ask(t, who, "POST", meters, `{"deviceId":"m9",`+fields+`}`).is(t, 400)
		f.ask(t, who, "PUT", meters+"/m1", `{"metadata":{"a":2},`+fields+`}`).is(t, 400)
	}
	if d := f.stored(t, "meter", "m1"); d.Gateway != "box:b2" || d.Metadata != `{"a":1}` {
		t.Errorf("a refused update has changed the device: %+v", d)
	}
}

func TestLimitedKeyAttachesOnlyWithinItsGroups(t *testing.T) {
	f, who := withGateways(t)
	f.ask(t, who, "POST", "/device/types/meter/devices", `{"deviceId":"m1","gatewayTypeId":"box","gatewayId":"b1"}`).is(t, 201)
	f.ask(t, who, "POST", "/groups", `{"name":"north"}`).is(t, 201)
	f.ask(t, who, "PUT", "/bulk/devices/north/add", `[{"typeId":"meter","deviceId":"m1"}]`).is(t, 200)
	app, token, err := f.registry.Applications.CreateApplication(t.Context(), root,
		records.Application{Org: f.ours, Role: rbac.Application, Limited: true, Groups: []string{"north"}})
	require.OK(t, err)
	limited := key{app.Key, token.Reveal()}
	f.ask(t, limited, "PUT", "/device/types/meter/devices/m1", `{"gatewayTypeId":"box","gatewayId":"b1","metadata":{"a":1}}`).is(t, 200)
	f.ask(t, limited, "PUT", "/device/types/meter/devices/m1", `{"gatewayTypeId":"box","gatewayId":"b2"}`).is(t, 404)

	f.ask(t, who, "POST", "/device/types/meter/devices", `{"deviceId":"m2","metadata":{"a":1}}`).is(t, 201)
	if got := f.listed(t, limited, "/bulk/devices?metadata.a=1&_sort=-deviceId"); got != "m1" {
		t.Errorf("the limited key lists %q", got)
	}
}

func TestWhatDecidesDeliveryIsNotIgnored(t *testing.T) {
	f, who := withGateways(t)
	f.ask(t, who, "POST", "/groups", `{"name":"north"}`).is(t, 201)
	const b1, standard = "/authorization/devices/g:ours00:box:b1", `"roles":[{"roleId":"PD_STANDARD_GW_DEVICE","roleStatus":1}]`
	for _, x := range [][2]string{
		{b1 + "/roles", `{` + standard + `,"rolesToGroups":{"PD_STANDARD_GW_DEVICE":["north"]}}`},
		{b1 + "/withroles", `{` + standard + `,"rolesToGroups":{"PD_STANDARD_GW_DEVICE":["gw_def_res_grp:ours00:box:b2"]}}`},
		{b1 + "/roles", `{"roles":[{"roleId":"PD_STANDARD_GW_DEVICE","roleStatus":0}]}`},
		{b1, `{` + standard + `,"groups":["north"]}`},
		{"/device/types/box/devices/b1", `{"authToken":"Passw0rd!"}`},
		{"/device/types/meter", `{"classId":"Gateway"}`},
	} {
		f.ask(t, who, "PUT", x[0], x[1]).is(t, 400)
	}
	if !f.stored(t, "box", "b1").Registers {
		t.Error("a refused request has changed the role")
	}
	registered := f.ask(t, who, "POST", "/device/types/meter/devices", `{"deviceId":"echo"}`).is(t, 201).body
	f.ask(t, who, "PUT", "/device/types/meter/devices/echo", registered).is(t, 200) // with its own authToken
	f.ask(t, who, "PUT", b1, f.ask(t, who, "GET", b1, nil).is(t, 200).body).is(t, 200)
	f.ask(t, who, "PUT", b1, `{"metadata":{"a":1},`+standard+`,"rolesToGroups":{"PD_STANDARD_GW_DEVICE":["gw_def_res_grp:ours00:box:b1"]}}`).is(t, 200)
	if d := f.stored(t, "box", "b1"); d.Registers || d.Metadata != `{"a":1}` {
		t.Errorf("stored: %+v", d)
	}

	var k apiKey
	f.ask(t, who, "POST", "/authorization/apikeys", `{}`).is(t, 201).into(t, &k)
	f.ask(t, who, "PUT", "/authorization/apikeys/"+k.Key, `{"roles":["PD_DEVICE_APP"]}`).is(t, 200).into(t, &k)
	if !slices.Equal(k.Roles, []string{"PD_DEVICE_APP"}) {
		t.Errorf("the key has the roles %v", k.Roles)
	}
}

func TestTypeIsATemplate(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.ask(t, who, "POST", "/device/types", `{"id":"pump","deviceInfo":{"model":"M1","fwVersion":"1"},"metadata":{"max":5}}`).is(t, 201)
	f.ask(t, who, "POST", "/device/types/pump/devices", `{"deviceId":"a","deviceInfo":{"fwVersion":"2","model":null},"metadata":null}`).is(t, 201)
	f.ask(t, who, "POST", "/bulk/devices/add", `[{"typeId":"pump","deviceId":"b","metadata":{"max":7}}]`).is(t, 201)
	for id, want := range map[string]string{"a": `M1 2 {"max":5}`, "b": `M1 1 {"max":7}`} {
		d := f.stored(t, "pump", id)
		if got := d.Info.Model + " " + d.Info.FirmwareVersion + " " + d.Metadata; got != want {
			t.Errorf("%s has %s, want %s", id, got, want)
		}
	}
}

// listed returns the ids of a list, which it reads in pages of one.
func (f *fixture) listed(t *testing.T, who key, path string) string {
	t.Helper()
	var ids []string
	bookmark := ""
	for range 20 {
		var l list[struct{ ID, DeviceID string }]
		f.ask(t, who, "GET", path+"&_limit=1&_bookmark="+bookmark, nil).is(t, 200).into(t, &l)
		for _, x := range l.Results {
			ids = append(ids, x.ID+x.DeviceID)
		}
		bookmark = l.Bookmark
		if bookmark != "" {
			continue
		}
		if l.Meta.Total != int64(len(ids)) {
			t.Errorf("%s: total_rows is %d for %v", path, l.Meta.Total, ids)
		}
		break
	}
	return strings.Join(ids, " ")
}

func TestFiltersAndReverseOrder(t *testing.T) {
	f, who := withGateways(t)
	f.ask(t, who, "PUT", "/device/types/box", `{"metadata":{"site":"Malmö"}}`).is(t, 200)
	f.ask(t, who, "POST", "/bulk/devices/add", `[
		{"typeId":"meter","deviceId":"a","gatewayTypeId":"box","gatewayId":"b1","metadata":{"site":"Malm\u00f6","at":{"floor":3},"on":true}},
		{"typeId":"meter","deviceId":"c","gatewayTypeId":"box","gatewayId":"b2","metadata":{"site":"Malmö","at":{"floor":30}}},
		{"typeId":"meter","deviceId":"d","gatewayTypeId":"box","gatewayId":"b1","metadata":{"other":{"site":"Malmö"}}}]`).is(t, 201)
	for path, want := range map[string]string{
		"/bulk/devices?_sort=-typeId,-deviceId":                   "d c a b2 b1",
		"/bulk/devices?_sort=deviceId":                            "a b1 b2 c d",
		"/bulk/devices?_sort=-deviceId":                           "d c b2 b1 a",
		"/device/types/meter/devices?_sort=-deviceId":             "d c a",
		"/device/types/box/devices/b1/devices?_sort=-deviceId":    "d a",
		"/bulk/devices?gatewayTypeId=box&gatewayId=b1":            "a d",
		"/bulk/devices?gatewayId=b2":                              "c",
		"/bulk/devices?gatewayTypeId=box&_sort=-typeId":           "d c a",
		"/bulk/devices?metadata.site=Malm%C3%B6":                  "a c",
		"/bulk/devices?metadata.at.floor=3":                       "a",
		"/bulk/devices?metadata.site=Malm%C3%B6&metadata.on=true": "a",
		"/bulk/devices?metadata.site=Malm":                        "",
		"/device/types?_sort=-id":                                 "meter box",
		"/device/types?metadata.site=Malm%C3%B6":                  "box",
	} {
		if got := f.listed(t, who, path); got != want {
			t.Errorf("%s lists %q, want %q", path, got, want)
		}
	}
}

func TestBulkRemoveAnswersAsEachSDKExpects(t *testing.T) {
	f, who := withGateways(t)
	for agent, want := range map[string]int{"python-requests/2.31.0": 200, "axios/0.19.2": 201, "Apache-HttpClient/4.5": 201} {
		r := httptest.NewRequestWithContext(t.Context(), "POST", base+"/bulk/devices/remove", strings.NewReader(`[{"typeId":"box","deviceId":"b1"}]`))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("User-Agent", agent)
		r.SetBasicAuth(who.key, who.token)
		w := httptest.NewRecorder()
		f.handler.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s gets %d, want %d", agent, w.Code, want)
		}
	}
}

func TestLogDataIsReadBackAsSent(t *testing.T) {
	f, who := withGateways(t)
	const logs = "/device/types/box/devices/b1/diag/logs"
	for _, data := range []string{"0", "MA==", "", "test", "AB==", "zu heiß"} {
		var e logEntry
		f.ask(t, who, "POST", logs, fmt.Sprintf(`{"message":"m","data":%q}`, data)).is(t, 201).into(t, &e)
		f.ask(t, who, "GET", logs+"/"+e.ID, nil).is(t, 200).into(t, &e)
		if e.Data != data {
			t.Errorf("%q is read back as %q", data, e.Data)
		}
	}
}

func TestRulesComeInPagesForThePythonSDK(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	schema, err := f.twin.Create(t.Context(), root, f.ours, twin.Schema, twin.Item{Name: "s", File: "s.json", Content: `{"type":"object"}`})
	require.OK(t, err)
	var logical struct{ ID string }
	f.ask(t, who, "POST", "/draft/logicalinterfaces", map[string]string{"name": "l", "schemaId": schema.ID}).is(t, 201).into(t, &logical)
	own := "/draft/logicalinterfaces/" + logical.ID + "/rules"
	for _, name := range []string{"a", "b"} {
		f.ask(t, who, "POST", own, map[string]string{"name": name, "condition": "true"}).is(t, 201)
	}
	if ids := strings.Fields(f.listed(t, who, "/draft/rules?")); len(ids) != 2 {
		t.Errorf("the pages have %v", ids)
	}
	for _, path := range []string{own, "/draft/rules"} {
		var plain []item
		f.ask(t, who, "GET", path, nil).is(t, 200).into(t, &plain)
		if len(plain) != 2 {
			t.Errorf("%s has %d rules", path, len(plain))
		}
	}
}
