package history

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

func TestComputedChannel(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	limit := func(celsius int) {
		d.API.Call(http.MethodPatch, "/orgs/"+d.Org+"/devices/sensor/sensor-1", map[string]any{"metadata": map[string]int{"limit": celsius}}, nil)
	}
	channel := func(want string, args ...string) {
		t.Helper()
		d.Keepmq(want, append([]string{"type", "channel", "sensor"}, args...)...)
	}
	await := func(want string, args ...string) {
		t.Helper()
		d.Await(want+" is listed", func() bool {
			out, err := d.Command(args...).Output()
			return err == nil && regexp.MustCompile(want).Match(out)
		})
	}
	const formula = `celsius > metadata.limit and door = "closed"`
	limit(-18)
	d.Send(`{"celsius": -10, "door": "closed"}`)
	await("door", "history", "list")
	channel(`did you mean "celsius"`, "too_warm", "--formula", "celcius > 0", "--try", "sensor-1")
	channel(`-10 +closed +-18 +1\n`, "too_warm", "--formula", formula, "--try", "sensor:sensor-1")
	channel("not found", "too_warm", "--formula", formula, "--try", "sensor-1", "--org", "plain1")
	d.Keepmq("Too warm", "alarm", "rule", "create", "Too warm", "--channel", "too_warm", "--equals", "true")
	channel(`\n\d+ +1 +0`, "too_warm", "--formula", formula, "--since", "30d")
	d.Keepmq("No alarms", "alarm", "list", "--all")

	d.Server.Kill()
	d.Start()
	d.Send(`{"celsius": -12}`)
	await("active .*Too warm.*From celsius -12.*, door closed", "alarm", "list")
	limit(-5)
	d.Send(`{"celsius": -12}`)
	await("cleared .*Too warm", "alarm", "list", "--all")
}

func TestFormulasOfAMappedType(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	shows := func(want string, args ...string) {
		t.Helper()
		d.Await(want+" is shown", func() bool {
			out, err := d.Command(args...).Output()
			return err == nil && regexp.MustCompile(want).Match(out)
		})
	}
	d.Typed("type create pump --events pump/{device}", "Events")
	d.Keepmq("", "type", "channel", "pump", "sum", "--formula", "($previous(sum) ?? 0) + n")
	d.Keepmq("", "type", "channel", "pump", "total", "--formula", "p1 + p2")
	d.Keepmq("High", "alarm", "rule", "create", "High", "--channel", "total", "--above", "10")

	// A successor starts with nothing.
	publishAcked(d, "pump/a", `{"n": 5}`)
	shows(`,sum,5\n$`, "history", "export", "pump:a", "sum")
	d.Typed("device delete pump:a --yes", "")
	d.Typed("device create pump:a", "")
	publishAcked(d, "pump/a", `{"n": 1}`)
	shows(`value\n[^\n]*,sum,1\n$`, "history", "export", "pump:a", "sum")

	// The rest of a round does not come, and the value raises its alarm all the same.
	send := func(secondsAgo int64, field string) {
		publishAcked(d, "pump/a", fmt.Sprintf(`{"ts": %d, %s}`, time.Now().Unix()-secondsAgo, field))
	}
	send(60, `"p1": 1`)
	send(59, `"p2": 1`)
	send(0, `"p1": 20`)
	shows("active .*High", "alarm", "list")

	d.Keepmq("deletes 2 stored values of 1 device", "type", "channel", "pump", "total", "--since", "1d", "--replace")
	d.Keepmq("", "type", "channel", "pump", "total", "--formula", "")
	shows("cleared .*High", "alarm", "list", "--all")
	d.Typed("type create plug --preset tasmota --time-field at", "knows where its messages have their time")
}
