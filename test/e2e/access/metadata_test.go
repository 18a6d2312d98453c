package access

import (
	"net/url"
	"strings"
	"testing"
)

func TestSavingAdoptsNoReport(t *testing.T) {
	t.Parallel()
	s, owner := newCustomerSite(t)
	north, south := s.keyFor("north"), s.keyFor("south")
	script := s.keyIn(owner.succeeds("POST /apps", object{"role": "owner"}))
	for id, api := range map[string]struct{ save, adopt string }{
		"a": {"PATCH /devices/pump/a", "adopt_metadata"},
		"b": {"PUT /api/v0002/device/types/pump/devices/b", "adoptMetadata"},
	} {
		device := "pump:" + id
		s.report(s.createDeviceOf("north", device), "south")
		script.isWarned(api.save, object{"metadata": object{"customer": "south", "floor": 2}}, "is not adopted")
		read := owner.succeeds("GET "+devicePath(device), nil)
		s.expect(read.text("stated_metadata") == `{"customer":"north","floor":2}`, "only the new key is the owner's")
		row := object{"type": "pump", "id": id, "metadata": read.field("metadata"), "stated_metadata": read.text("stated_metadata")}
		north.isRefused(api.save, object{api.adopt: true}, "not yours")
		script.isWarned(api.save, object{api.adopt: true}, "left the group north, and "+device+" joined the group south")
		s.expect(south.sees(device) && !north.sees(device), "adopting moves the device")
		script.isWarned("POST /device-imports", object{"devices": []object{row}, "update": true, "update_metadata": true}, "joined the group north")
	}

	// The device takes its report back between a script's read and its save.
	device := s.createDeviceOf("north", "pump:c")
	s.report(device, "south")
	s.report(device, "north")
	script.isRefused("PATCH /devices/pump/c", belongsTo("south"), "an earlier report")
	script.succeeds("PATCH /devices/pump/c", object{"metadata": object{"customer": "north", "floor": 2}})
	page := owner.submit("/devices/one/adopt", url.Values{"org": {s.org}, "type": {"pump"}, "id": {"c"}, "metadata": {`{"customer": "south"}`}})
	s.expect(strings.Contains(page.body, "pump:c joined the group south"), "the console adopts, and says what that has moved")
	script.succeeds("PATCH /devices/pump/c", belongsTo("north"))
}
