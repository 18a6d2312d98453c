package watson

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// ids returns the ids of what is on a page, in its order.
func (f *fixture) ids(t *testing.T, who key, path string) string {
	t.Helper()
	var l list[struct{ ID, TypeID, DeviceID, Name string }]
	f.ask(t, who, "GET", path, nil).is(t, 200).into(t, &l)
	var all []string
	for _, x := range l.Results {
		if x.Name != "" {
			x.ID = x.Name
		}
		all = append(all, x.ID+x.DeviceID)
	}
	return strings.Join(all, " ")
}

// Lists are filtered by what the platform's are, and never by less than was asked for.
func TestFilters(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.ask(t, who, "POST", "/device/types", `{"id":"gw","classId":"Gateway","deviceInfo":{"manufacturer":"Acme"}}`).is(t, 201)
	f.ask(t, who, "POST", "/device/types", `{"id":"pump","deviceInfo":{"manufacturer":"Acme","model":"1"}}`).is(t, 201)
	f.ask(t, who, "POST", "/device/types", `{"id":"valve"}`).is(t, 201)
	for i := range 3 {
		f.ask(t, who, "POST", "/device/types/pump/devices", fmt.Sprintf(`{"deviceId":"p%d","deviceInfo":{"serialNumber":"%d","fwVersion":"2"}}`, i, i)).is(t, 201)
	}
	f.ask(t, who, "POST", "/device/types/valve/devices", `{"deviceId":"p1"}`).is(t, 201)
	for path, want := range map[string]string{
		"/device/types":                 "gw pump valve",
		"/device/types?id=pump":         "pump",
		"/device/types?id=none":         "",
		"/device/types?classId=Gateway": "gw",
		"/device/types?classId=Device&deviceInfo.manufacturer=Acme":                     "pump",
		"/bulk/devices?deviceId=p1":                                                     "p1 p1",
		"/bulk/devices?typeId=valve&deviceId=p1":                                        "p1",
		"/bulk/devices?deviceInfo.fwVersion=2":                                          "p0 p1 p2",
		"/device/types/pump/devices?deviceInfo.serialNumber=1&deviceInfo.fwVersion=2":   "p1",
		"/device/types/pump/devices?deviceInfo.serialNumber=1&deviceInfo.fwVersion=2.0": "",
	} {
		if got := f.ids(t, who, path); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
	var l list[deviceType]
	f.ask(t, who, "GET", "/device/types?deviceInfo.manufacturer=Acme&_limit=1", nil).is(t, 200).into(t, &l)
	if l.Meta.Total != 2 || l.Bookmark == "" {
		t.Errorf("of two: %+v", l)
	}
}

// Parts of configurations come in the order that is asked for, on all pages.
func TestSorts(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	for _, name := range []string{"b", "c", "a"} {
		f.ask(t, who, "POST", "/draft/physicalinterfaces", map[string]string{"name": name, "description": "all the same"}).is(t, 201)
	}
	for query, want := range map[string]string{"": "b c a", "_sort=id": "b c a", "_sort=name": "a b c", "_sort=-name": "c b a", "_sort=created": "b c a", "_sort=description": "b c a", "_sort=name&name=c": "c"} {
		if got := f.ids(t, who, "/draft/physicalinterfaces?"+query); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
	f.ids(t, who, "/draft/physicalinterfaces?schemaId=none")
	var one, two list[item]
	f.ask(t, who, "GET", "/draft/physicalinterfaces?_sort=-name&_limit=2", nil).is(t, 200).into(t, &one)
	f.ask(t, who, "GET", "/draft/physicalinterfaces?_sort=-name&_limit=2&_bookmark="+one.Bookmark, nil).is(t, 200).into(t, &two)
	if len(one.Results) != 2 || one.Meta.Total != 3 || len(two.Results) != 1 || two.Results[0].Name != "a" || two.Bookmark != "" {
		t.Errorf("two pages: %+v, %+v", one, two)
	}
	for _, query := range []string{"_sort=version", "_sort=-id", "_sort=name&_bookmark=3.x", "_sort=name&_bookmark=3.-1"} {
		f.ask(t, who, "GET", "/draft/physicalinterfaces?"+query, nil).is(t, 400)
	}
}

// A device type can be made with its physical interface, or not at all.
func TestTypeWithInterface(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	var made item
	f.ask(t, who, "POST", "/draft/physicalinterfaces", `{"name":"sensor"}`).is(t, 201).into(t, &made)
	f.ask(t, who, "POST", "/device/types", `{"id":"pump","physicalInterfaceId":"none"}`).is(t, 404)
	f.ask(t, who, "GET", "/device/types/pump", nil).is(t, 404)
	f.ask(t, who, "POST", "/device/types", `{"id":"pump","physicalInterfaceId":"`+made.ID+`"}`).is(t, 201)
	f.ask(t, who, "POST", "/device/types", `{"id":"valve"}`).is(t, 201)
	f.ask(t, who, "PUT", "/device/types/valve", `{"physicalInterfaceId":"`+made.ID+`"}`).is(t, 200)
	for _, typ := range []string{"pump", "valve"} {
		var got item
		f.ask(t, who, "GET", "/draft/device/types/"+typ+"/physicalinterface", nil).is(t, 200).into(t, &got)
		if got.ID != made.ID {
			t.Errorf("%s has %q, want %q", typ, got.ID, made.ID)
		}
	}
}
