package history

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// publishAcked publishes a message in the installation's plain organisation.
func publishAcked(d *fixture.Installation, topic, payload string) {
	d.T.Helper()
	c, _ := d.Raw(d.Someone("gateway"), mqtt.V5, true, 0)
	defer c.Close()
	c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte(topic), Payload: []byte(payload)})
	if ack := c.Acknowledgement(); ack == nil || ack.Code >= 0x80 {
		d.T.Fatalf("%s: %+v", topic, ack)
	}
}

// settle waits for the only alert with some words, and has a shell run the command that it ends in.
func settle(d *fixture.Installation, words string) {
	d.T.Helper()
	d.Await("an alert says "+words, func() bool { return d.Told(words) })
	var alerts struct{ Items []keepmq.Alert }
	d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/alerts", nil, &alerts)
	found := slices.DeleteFunc(alerts.Items, func(a keepmq.Alert) bool { return !strings.Contains(a.Summary, words) })
	if len(found) != 1 {
		d.T.Fatalf("want one alert: %+v", found)
	}
	_, line, _ := strings.Cut(found[0].Summary, "run: keepmq ")
	split, err := exec.CommandContext(d.T.Context(), "sh", "-c", `printf '%s\n' `+line).Output()
	require.OK(d.T, err)
	if out, err := d.Command(strings.Split(strings.TrimSpace(string(split)), "\n")...).CombinedOutput(); err != nil {
		d.T.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func hasReadings(d *fixture.Installation, device, channel string, want ...float64) {
	d.T.Helper()
	if got := d.Recorded(device, channel, len(want)); !slices.Equal(got, want) {
		d.T.Errorf("%s of %s has %v, want %v", channel, device, got, want)
	}
}

func TestAlertsSettleGuesses(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	d.Typed("type create plc --events site/{device}/data", "Events")
	d.Typed("type create plug --preset tasmota", "Events")
	event := fmt.Sprintf(`{"celsius":"20.6 °C","sugar":"12 °Bx","values":[{"id":"rpm","v":900,"q":true,"t":%d}]}`, time.Now().UnixMilli()-5000)
	for i := range 30 {
		publishAcked(d, fmt.Sprintf("site/p%d/data", i), event)
	}
	publishAcked(d, "tele/street/esp01/SENSOR", `{"A":1}`)
	publishAcked(d, "sonoff/tele/SENSOR", `{"A":1}`)
	d.Await("both are reported", func() bool { return d.Told("sonoff/tele") })
	settle(d, "tele/street")
	settle(d, "sonoff/tele")
	settle(d, "number with an unknown unit")
	settle(d, "list of readings")

	// A released program knows no meanings, and must not remove them.
	label := keepmq.ChannelDisplays{Channels: []keepmq.ChannelDisplay{{Channel: "values", Label: "Tags"}}}
	d.API.Call(http.MethodPut, "/orgs/plain1/types/plc/channels", label, nil)
	d.Server.Kill()
	d.Start()
	d.Typed("alarm rule create Sweet --channel sugar --above 8", "Sweet")
	publishAcked(d, "site/new/data", event)
	publishAcked(d, "tele/street/esp01/SENSOR", `{"A":2}`)
	hasReadings(d, "plc:new", "celsius", 20.6)
	hasReadings(d, "plc:p0", "celsius", 20.6)
	hasReadings(d, "plc:new", "sugar", 12)
	hasReadings(d, "plc:new", "values.rpm", 900)
	hasReadings(d, "plc:p0", "values[0].v", 900)
	d.Recorded("plug:street.esp01", "A", 1)
	d.Await("the limit rings", func() bool { return d.Told("the reading was 12") })

	d.Typed("audit list --json", `from \[\] to \[list name=id`)
	d.Typed("org export plain1 --out all.zip", "Exported")
	d.Typed("org import all.zip --id copy01 --name Copy", "copy01")
	d.Typed("type channel plc --org copy01", "list name=id,value=v,time=t,quality=q")
}

func TestMeaningsOnWatsonTopics(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	device := d.Initial.Device
	source, set := device.Type+":"+device.ID, "type channel "+device.Type+" probe "
	d.Send(`{"probe":302}`)
	hasReadings(d, source, "probe", 302)
	d.Typed(set+"--scale 0.1", "from now on")
	d.Typed(set+"--missing 999", "scale 0.1; missing 999")
	d.Typed(set+"--scale 0", "other than 0")
	d.Typed(set+"--kind text", "has no scale")
	d.Typed(set+"--list nmae=id", "unknown")
	d.Send(`{"probe":999}`, `{"probe":302}`)
	hasReadings(d, source, "probe", 302, 30.2)
	d.Typed("type channel "+device.Type+" firmware --kind text", "text")
	file := d.File("past.csv", fmt.Sprintf("time,firmware,probe\n%d,1.10,5\n", time.Now().Unix()-3600))
	d.Keepmq("give --values sent or recorded", "history", "import", file, "--device", source)
	d.Keepmq("Readings +2 +2", "history", "import", file, "--device", source, "--values", "recorded")
	d.Typed("history list "+source, `firmware +"?1\.10`)
	d.Send(`{"t":21,"$meta":{"units":{"t":"°C"}}}`, `{"t":70,"$meta":{"units":{"t":"°F"}}}`)
	hasReadings(d, source, "t", 21, 21.111111111111)
	d.Send(`{"t":5,"$meta":{"units":{"t":"V"}}}`)
	d.Await("the change of unit is reported", func() bool { return d.Told(`from "°C" to "V"`) })
	d.Typed(set+"--reset", "")
	d.Send(`{"probe":999}`)
	hasReadings(d, source, "probe", 5, 302, 30.2, 999)
}
