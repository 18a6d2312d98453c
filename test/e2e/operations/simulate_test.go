package operations

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/server"
)

// simulate starts keepmq simulate, and returns once the fleet runs, with p in its organisation.
func (p plant) simulate(flags ...string) (plant, *exec.Cmd) {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), server.Program(p.t), "simulate", "--json", "--broker", "127.0.0.1:"+strconv.Itoa(p.server.MQTTPort))
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = []string{"KEEPMQ_CONFIG_DIR=" + p.config}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	require.OK(p.t, err)
	require.OK(p.t, cmd.Start())
	var started struct{ Org, Dashboard string }
	if err := json.NewDecoder(stdout).Decode(&started); err != nil {
		p.t.Fatalf("keepmq simulate ended with %v: %s", cmd.Wait(), stderr.String())
	}
	p.org = started.Org
	return p, cmd
}

func (p plant) orgIDs() (ids []string) {
	var orgs keepmq.ListOrg
	p.api.Call(http.MethodGet, "/orgs", nil, &orgs)
	for _, org := range orgs.Items {
		ids = append(ids, org.ID)
	}
	return ids
}

// online counts the connected devices.
func (p plant) online() int {
	var devices keepmq.ListDevice
	p.call(http.MethodGet, "/devices", nil, &devices)
	return len(slices.DeleteFunc(devices.Items, func(d keepmq.Device) bool { return !d.Connected }))
}

func (p plant) checkSimulatedFleet() {
	t := p.t
	require.Eventually(t, 2*server.StartTime, "all but three devices are online", func() bool { return p.online() == 37 })
	var alarms keepmq.ListAlarm
	require.Eventually(t, 2*server.StartTime, "an alarm", func() bool {
		p.call(http.MethodGet, "/alarms", nil, &alarms)
		return len(alarms.Items) > 0
	})
	if len(alarms.Items) != 1 || alarms.Items[0].Device != "coldroom:cold-7" {
		t.Errorf("the alarms are %+v", alarms.Items)
	}
	require.Eventually(t, 2*server.StartTime, "a refusal", func() bool {
		out, _ := p.try("", "explain", "refusals", "cold-12")
		return strings.Contains(out, "token")
	})
	if hours := strings.Count(p.prints(`AVERAGE`, "history", "query", "cold-1", "celsius", "--step", "1h"), "\n"); hours < 24 {
		t.Errorf("the history has %d hours", hours)
	}
	var position keepmq.Location
	started := time.Now()
	p.call(http.MethodPut, "/devices/truck/truck-1/location", keepmq.Place{Latitude: 1, Longitude: 1, Measured: started.Add(-time.Hour)}, nil)
	p.prints(`disconnected|Disconnected`, "client", "disconnect", "d:"+p.org+":truck:truck-1")
	require.Eventually(t, 2*server.StartTime, "the truck is back, and reports its position", func() bool {
		p.call(http.MethodGet, "/devices/truck/truck-1/location", nil, &position)
		return position.Latitude > 47
	})

	var dashboards keepmq.ListDashboard
	p.call(http.MethodGet, "/dashboards", nil, &dashboards)
	i := slices.IndexFunc(dashboards.Items, func(d keepmq.Dashboard) bool { return d.Definition.Name == "Cold chain" })
	if i < 0 {
		t.Fatalf("the dashboards are %+v", dashboards.Items)
	}
	var saved keepmq.Dashboard
	p.call(http.MethodPut, "/dashboards/"+dashboards.Items[i].ID, dashboards.Items[i].Definition, &saved)
	if len(saved.Warnings) > 0 {
		t.Errorf("panels have nothing to show: %q", saved.Warnings)
	}
}

func TestSimulate(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	p.api.Call(http.MethodPost, "/orgs", object{"id": "simple", "name": "Simple"}, nil)
	p.api.Call(http.MethodPost, "/orgs", object{"id": "nordfr", "name": "Nordfrisch (simulated)"}, nil)
	others := p.orgIDs()

	killed, cmd := p.simulate()
	killed.checkSimulatedFleet()
	p.refuses("already running", "simulate")
	p.withKey(object{"role": "manager"}).refuses("only an administrator", "simulate")
	require.OK(t, cmd.Process.Kill())
	_ = cmd.Wait() // it was killed

	// What somebody has added keeps the organisation.
	killed.call(http.MethodPost, "/devices", object{"type": "meter", "id": "mine"}, nil)
	p.prints(``, "simulate", "--remove")
	killed.call(http.MethodDelete, "/devices/meter/mine", nil, nil)

	require.Eventually(t, 2*server.StartTime, "the killed fleet is offline", func() bool { return killed.online() == 0 })
	_, cmd = p.simulate()
	require.OK(t, cmd.Process.Signal(os.Interrupt))
	require.OK(t, cmd.Wait())
	if left := p.orgIDs(); !slices.Equal(left, others) {
		t.Errorf("the organisations are %q, want %q", left, others)
	}
	p.prints(`no simulated fleet`, "simulate", "--remove")
}

// The commands of the manual's page choose-devices, on a fleet that has more than one gateway.
func TestSimulatedMeters(t *testing.T) {
	t.Parallel()
	admin := startPlant(t)
	admin.refuses("from 1 to", "simulate", "--devices", "0")
	p, cmd := admin.simulate("--devices", "1040")
	p.prints(`Devices: +260`, "group", "create", "north", "--where", `type = "meter" and metadata.region = "north"`)
	p.prints(`^104\n$`, "device", "list", "--type", "meter", "--where", `firmware != "2.4.0"`, "--count")
	p.prints(`^52\n$`, "device", "list", "--group", "north", "--where", `firmware < "2.4"`, "--count")
	p.refuses("quotation marks", "device", "list", "--where", "firmware = 2.4")
	p.refuses("follow from its condition", "group", "add", "north", "meter:m-0000001")
	p.refuses("no device has metadata", "job", "create", "disable", "--where", `metadata.regoin != "west"`)
	p.refuses("empty", "command", "send", "--type", "meter", "--where", "", "reboot")
	require.Eventually(t, 2*server.StartTime, "a meter of each gateway is too warm", func() bool {
		var counts keepmq.DeviceCounts
		p.call(http.MethodGet, "/device-counts", nil, &counts)
		return counts.InAlarm == 2
	})
	require.Eventually(t, 2*server.StartTime, "they are the warmest, and have been seen", func() bool {
		var top keepmq.ListDevice
		p.call(http.MethodGet, "/devices?sort=-channel:celsius&limit=2", nil, &top)
		return top.Items[0].ID == "m-0000007" && top.Items[1].ID == "m-0001007" && !top.Items[1].LastSeen.IsZero()
	})
	p.prints(`m-0001007`, "alarm", "list", "--rule", "Too warm")
	require.OK(t, cmd.Process.Signal(os.Interrupt))
	require.OK(t, cmd.Wait())
	admin.prints(`no simulated fleet`, "simulate", "--remove")
}
