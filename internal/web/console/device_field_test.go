package console_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// withNamesakes adds two devices called twin, and a group with a name.
func (f *fixture) withNamesakes(t *testing.T) {
	t.Helper()
	f.sensors(t, "twin")
	_, err := f.registry.Devices.CreateDeviceType(t.Context(), f.admin, records.DeviceType{Org: f.first.Org.ID, ID: "pump", Class: records.ClassDevice})
	require.OK(t, err)
	made, err := f.registry.Devices.CreateDevices(t.Context(), f.admin, f.first.Org.ID, []devices.NewDevice{{Device: records.Device{Type: "pump", ID: "twin"}}})
	require.OK(t, err)
	require.OK(t, made[0].Err)
	f.postQuery(t, "/devices/edit", "type=pump&id=twin&description=Bakery+freezer").is(t, http.StatusSeeOther)
	f.postQuery(t, "/groups", "group=muller&name=Bäckerei+Müller").is(t, http.StatusSeeOther)
	f.postQuery(t, "/groups/one/add", "group=muller&devices=sensor-1").is(t, http.StatusSeeOther)
}

func TestEveryFieldForDevicesReadsTheSame(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withNamesakes(t)
	f.withReading(t)
	f.withFirmware(t)
	f.postQuery(t, "/alarms", "name=Warm&channel=celsius&above=8").is(t, http.StatusSeeOther)
	f.postQuery(t, "/groups", "group=hall").is(t, http.StatusSeeOther)
	answers := []struct{ kind, text, refusal string }{
		{"device", "sensor-1", ""},
		{"device", " pump:twin ", ""},
		{"device", "Bakery freezer", ""},
		{"device", "Bakery oven", "no device is called &#34;Bakery oven&#34;"},
		{"device", "twin", "so write pump:twin or sensor:twin"},
		{"device", "nobody", "no device is called &#34;nobody&#34;"},
		{"device", "pump:sensor-1", "no device is called"},
		{"device", "pump", "no device is called"},
		{"group", "group bäckerei müller", ""},
		{"group", "Group muller", ""},
		{"group", "group No such shop", "no group is called"},
		{"type", "type sensor", ""},
		{"type", "type sensor, type pump", "only one type"},
	}
	for _, tt := range []struct{ page, path, field, form string }{
		{"/alarms?", "/alarms", "devices", "name=NAME&channel=celsius&is=above&value=8"},
		{"", "/alarms", "only_devices", "do=acknowledge-all&rule=Warm"},
		{"/alarms/mutes?", "/alarms/mutes", "device", "for=1+h"},
		{"/automations/form?", "/automations/form", "devices", "name=NAME&when=days&days=mon&at=18:00&zone=UTC&does=command&command=on"},
		{"/devices/jobs/commands?", "/devices/jobs/commands", "devices", "name=reboot"},
		{"/rollouts?", "/rollouts", "devices", "do=preview&artifact=firmware@2.4.0"},
		{"/contacts/new?", "/contacts/new", "devices", "format=email&name=NAME&address=NAME@example.com&severity=low"},
		{"/groups/one?group=hall&", "/groups/one/add", "devices", "group=hall"},
		{"/artifacts?", "/artifacts/tokens", "devices", "gateway=yes"},
	} {
		kinds := []string{"device", "group", "type"}
		if tt.page != "" {
			fields := controls(f.page(t, tt.page).document(t))
			fields = slices.DeleteFunc(fields, func(c *html.Node) bool { return !has(c, "data-devices") || valueOf(c, "name") != tt.field })
			if len(fields) != 1 {
				t.Fatalf("%s has %d fields for devices", tt.page, len(fields))
			}
			kinds = strings.Fields(valueOf(fields[0], "data-devices"))
		}
		for i, want := range answers {
			form := strings.ReplaceAll(tt.form, "NAME", "n"+string(rune('a'+i)))
			a := f.postQuery(t, tt.path, form+"&"+tt.field+"="+url.QueryEscape(want.text))
			if !slices.Contains(kinds, want.kind) {
				want.refusal = "Devices: enter "
			}
			if refused := a.status >= http.StatusBadRequest; refused != (want.refusal != "") || !strings.Contains(a.body, want.refusal) {
				t.Errorf("%s answers %q with %d %s", tt.path, want.text, a.status, a.matches(`role="alert"[^>]*>(.*?)</p>`))
			}
		}
	}
	f.page(t, "/alarm-rule?name=na&").says(t, `value="sensor-1"`)
	f.page(t, "/alarm-rule?name=nb&").says(t, `value="pump:twin"`)
	f.page(t, "/alarm-rule?name=ni&").says(t, `value="group Bäckerei Müller"`)
	f.page(t, "/alarms/explain?rule=Warm&device=sensor-1&")
	f.postQuery(t, "/routes", "kind=https&name=r&to=https://localhost:1&source=picked&devices=twin").is(t, 422).says(t, "pump:twin or sensor:twin")
	f.postQuery(t, "/certificates/registered", "do=register&certificate=x&holder=twin").says(t, "pump:twin or sensor:twin")
}

// A name is looked up among the devices of the person's groups, so the others are neither chosen nor given away.
func TestFieldForDevicesStaysWithinGroups(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withNamesakes(t)
	namesake := records.Device{Type: "pump", ID: "sensor-1"}
	_, err := f.registry.Devices.CreateDevices(t.Context(), f.admin, f.first.Org.ID, []devices.NewDevice{{Device: namesake}})
	require.OK(t, err)
	f.joinHall(t, "manager")
	const command = "/devices/jobs/commands"
	f.postQuery(t, command, "name=on&devices=sensor-1").is(t, http.StatusSeeOther)
	f.postQuery(t, command, "name=on&devices=twin").is(t, 422).says(t, "no device is called").omits(t, "pump:twin")
	f.postQuery(t, command, "name=on&devices=pump:twin").is(t, 422).says(t, "no device is called")
	f.postQuery(t, command, "name=on&devices=Bakery+freezer").is(t, 422).says(t, "no device is called")
	f.postQuery(t, "/devices/pick", "kinds=device+group").says(t, `"sensor-1"`).omits(t, "twin")
}

// A MAC address looks like TYPE:ID.
func TestIDWithColonsNeedsNoType(t *testing.T) {
	f := start(t)
	org := f.plainOrg(t)
	form := url.Values{"org": {string(org)}, "type": {"plug"}, "class": {"Device"}, "group": {"hall"}, "devices": {"aa:bb:cc\r\nplug:aa:bb:cc"}}
	f.post(t, "/devices/types/make", form).is(t, http.StatusSeeOther)
	f.post(t, "/groups", form).is(t, http.StatusSeeOther)
	made, err := f.registry.Devices.CreateDevices(t.Context(), f.admin, org, []devices.NewDevice{{Device: records.Device{Type: "plug", ID: "aa:bb:cc"}}})
	require.OK(t, err)
	require.OK(t, made[0].Err)
	next := f.post(t, "/groups/one/add", form).is(t, http.StatusSeeOther).header.Get("Location")
	f.do(t, "GET", next).says(t, ">aa:bb:cc</a>")
}

func TestRuleOfADeletedDeviceCanBeSaved(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	const rule = "name=Warm&channel=celsius&is=above&value=8&devices="
	f.postQuery(t, "/alarms", rule+"sensor-1").is(t, http.StatusSeeOther)
	require.OK(t, f.registry.Devices.DeleteDevice(t.Context(), f.admin, f.first.Org.ID, "sensor", "sensor-1"))
	f.page(t, "/alarm-rule?name=Warm&").says(t, `value="sensor:sensor-1"`)
	f.postQuery(t, "/alarm-rule", rule+"sensor:sensor-1&delay=1+min").is(t, http.StatusSeeOther)
}
