package crash

import (
	"net/http"
	"testing"
)

func TestEdgeFleetSurvivesKillAndRestore(t *testing.T) {
	d, usb := newFleetDesk(t), t.TempDir()
	var enrolment struct{ Token string }
	d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	stop := d.edge(enrolment.Token)
	fleet := func(on *desk, state string, devices string) {
		on.await("the fleet is "+state+" with a device that is "+devices, func() bool {
			var f struct {
				State   string
				Devices map[string]int
			}
			on.api.Call(http.MethodGet, "/orgs/"+d.org+"/edge-fleets/sensors", nil, &f)
			return f.State == state && f.Devices[devices] == 1
		})
	}
	d.keepmq("1 of 1", "edge", "variables", "set", "sensor-1", "order=in-order")
	d.keepmq("Revision: +1", "edge", "fleet", "apply", "sensors", d.file("t.yaml", "backlog: ${order}"), "--type", "sensor", "--soak", "0s")
	fleet(d, "done", "healthy")
	stop()

	d.keepmq("Revision: +2", "edge", "fleet", "apply", "sensors", d.file("t.yaml", "backlog: ${order} # two"))
	d.s.Kill()
	d.start()
	fleet(d, "running", "waiting")
	d.keepmq("age1", "backup", "key")
	d.keepmq("Last backup", "backup", "create", "--to", usb)
	d.s.Kill()

	c := d.restored(usb, nil)
	fleet(c, "halted", "waiting")
	c.keepmq("backlog: in-order", "edge", "show", "sensor-1")
	c.keepmq("State: +running", "edge", "fleet", "resume", "sensors")
	defer c.edge("")()
	fleet(c, "done", "healthy")
	c.keepmq("backlog: in-order # two", "edge", "show", "sensor-1")
}
