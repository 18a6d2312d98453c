package history

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// sendAs publishes one event of sensor-1, and waits until it is acknowledged.
func sendAs(d *fixture.Installation, event, format, payload string) {
	d.T.Helper()
	device := d.Initial.Device
	c, _ := d.Raw(fixture.Account{Client: "d:" + d.Org + ":" + device.Type + ":" + device.ID, User: "use-token-auth", Password: device.Token}, mqtt.V5, true, 0)
	defer c.Close()
	c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("iot-2/evt/" + event + "/fmt/" + format), Payload: []byte(payload)})
	if ack := c.Acknowledgement(); ack == nil || ack.Code != mqtt.Success {
		d.T.Fatalf("%.50q: %+v", payload, ack)
	}
}

func TestEventsComeBackAsSent(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	at := time.Now().Add(-time.Minute).Truncate(time.Second).UTC()
	sendAs(d, "relay", "text", "ON")
	sendAs(d, "level", "cbor", "\x18\x31")
	sendAs(d, "status", "senml", `[{"bn":"probe:","n":"celsius","v":4.5}]`)
	sendAs(d, "status", "influx", fmt.Sprintf("net,port=1 octets=18446744073709551615u %d", at.UnixNano()+125_000))
	sendAs(d, "photo", "jpeg", "\xff\xd8\xff\xe0")
	d.Send(`{"wh":123456781}`, `{"wh":123456783}`, `{"wh":123456783}`)
	d.Server.Kill()
	d.Start()
	d.Recorded("sensor-1", "wh", 3)

	d.Keepmq(`(?s)level +49 .*octets\[port=1\] +18446744073709551615 .*probe:celsius +4\.5 .*relay +ON `, "history", "list")
	octets := []string{"history", "query", "sensor-1", "net.octets[port=1]", "--zone", "UTC"}
	d.Keepmq(at.Format(time.DateTime)+`\.000125 +18446744073709551615\n`, octets...)
	d.Keepmq(`(?s)"value": ?18446744073709551615,.*"digits": ?"18446744073709551615"`, append(octets, "--json")...)
	d.Keepmq(at.Format("15:04:05")+`\.000125Z,.*,18446744073709551615\n`, "history", "export")
	d.Keepmq(`123456782\.333 +123456781 +123456783 +3\n`, "history", "query", "sensor-1", "wh", "--step", "364d", "--average", "readings")
	sendAs(d, "photo", "jpeg", "\xff\xd8\xff\xe0")
	d.Await("the owner is told", func() bool { return strings.Contains(d.Alert(d.Org, "history.input"), "is not understood") })
}

func TestDaysFollowTheZone(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	var times []int64
	for at := time.Date(2025, 10, 25, 0, 0, 0, 0, time.UTC); at.Day() < 28; at = at.Add(30 * time.Minute) {
		times = append(times, at.UnixMilli())
	}
	readings := map[string]any{"device": "sensor-1", "channel": "n", "times": times, "values": make([]int, len(times))}
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/readings", readings, nil)

	oneDay := []string{"history", "query", "sensor-1", "n", "--since", "2025-10-26", "--until", "2025-10-27", "--step", "1d"}
	const only = `^The period ends before 2025-10-27.*\nTIME.*\n2025-10-26 00:00:00 +0 +0 +0 +%d\n$`
	d.Keepmq(fmt.Sprintf(only, 48), append(oneDay, "--zone", "Asia/Kolkata")...)
	d.Keepmq(`--zone.*such as UTC, Europe/Berlin`, append(oneDay, "--zone", "Berlin")...)
	d.Env = []string{"TZ=Europe/Berlin"}
	d.Keepmq(fmt.Sprintf(only, 50), oneDay...)
	d.Keepmq(`02:00:00\+02:00 .*\n.*02:00:00\+01:00 .*\n.*03:00:00 `, "history", "query", "sensor-1", "n",
		"--since", "2025-10-26T01:00", "--until", "2025-10-26T04:00", "--step", "1h")
	d.Keepmq(`2025-10-20 00:00:00 .*\n2025-10-27 00:00:00 `, "history", "query", "sensor-1", "n", "--since", "2025-10-01", "--step", "1w")
	d.Keepmq("89 days", "history", "set", "--raw-days", "89", "--yes") // which expires them now
	d.Keepmq("are kept only as aggregates", "history", "export", "--since", "2025-10-01")
}

func TestHistoryQuota(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Keepmq("", "limit", "set", "org.history_bytes=1024")
	d.Keepmq("celsius above 30", "alarm", "rule", "create", "Too warm", "--channel", "celsius", "--above", "30")
	d.Send(`{"celsius":20,"wide":[1,2,3,4,5,6,7,8,9,10]}`)
	d.Await("the owner is told that no older readings can give way", func() bool {
		d.Send(`{"more":1}`)
		return strings.Contains(d.Alert(d.Org, "history.full"), "left out")
	})
	d.Send(`{"celsius":31}`)
	d.Await("the alarm sees the reading", func() bool { return strings.Contains(d.Alert(d.Org, "alarm.medium"), "31") })
	d.Keepmq(`org\.history_bytes.* [0-9.]+ ?(KiB)? `, "limit", "list")
	d.Keepmq("org.history_bytes", "history", "import", d.File("old.csv", "time,celsius\n2025-01-01T00:00:00Z,5\n"), "--device", "sensor-1")

	d.Keepmq("", "limit", "unset", "org.history_bytes")
	d.Send(`{"celsius":22}`)
	if got := d.Recorded("sensor-1", "celsius", 2); fmt.Sprint(got) != "[20 22]" {
		t.Errorf("stored: %v", got)
	}
}
