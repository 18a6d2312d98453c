package resource

import (
	"strings"
	"testing"
)

func TestNamedDevices(t *testing.T) {
	for _, x := range []struct {
		got  []string
		want string
	}{
		{DevicesInFilter("iot-2/type/pump/id/p1/evt/+/fmt/+"), "pump:p1"},
		{DevicesInFilter("iot-2/type/+/id/p1/#"), "p1"},
		{DevicesInFilter("iot-2/type/pump/id/+/evt/p1/fmt/json"), ""},
		{DevicesInFilter("site/+/p1/#"), "site p1"},
		{DevicesInCondition(`type = "pump" and (id = "p1" or id in ("p2", 'p3'))`), "p1 p2 p3"},
		{DevicesInCondition(`metadata.id = "p1" or valid = true or id != "p2"`), ""},
	} {
		if got := strings.Join(x.got, " "); got != x.want {
			t.Errorf("got %q, want %q", got, x.want)
		}
	}
}
