package edge

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

// plainMosquitto starts a broker without TLS. publish sends
// each line as a message.
func (s *site) plainMosquitto() (address string, publish func(topic string, lines ...string)) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(s, err)
	ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	config := s.write("plain.conf", "user root\nlistener "+port+" 127.0.0.1\nallow_anonymous true\nmax_queued_messages 100000\n")
	s.start("", testtool.Path(s, "mosquitto"), "-c", config).says("running")
	return "mqtt://" + ln.Addr().String(), func(topic string, lines ...string) {
		s.start(strings.Join(lines, "\n")+"\n", "mosquitto_pub", "-h", "127.0.0.1", "-p", port, "-q", "1", "-t", topic, "-l").ends(0)
	}
}

func TestLocalValuesReachTheHistoryUnchanged(t *testing.T) {
	s := newSite(t)
	address, publish := s.plainMosquitto()
	s.agent()
	const config = `
host: false
trial: %s
sources:
  - name: hall
    address: %s
    points:
      - {name: watts, topic: %s, field: power, unit: W}
      - {name: firmware, topic: %[3]s, field: fw, type: string}
      - {name: counter, topic: %[4]s}
`
	s.configure(config, "1m", address, "tele/+/SENSOR", "logger").ends(0)
	anHourAgo := time.Now().Add(-time.Hour).UTC().Truncate(time.Second).Add(123456789)
	publish("tele/oven/SENSOR", fmt.Sprintf(`{"ts": %d, "power": 18446744073709551615, "fw": "1.10", "rssi": nan}`, anHourAgo.UnixNano()), `{"fw": ""}`)
	var burst []string
	for i := range 3000 {
		burst = append(burst, fmt.Sprint(i%2))
	}
	publish("logger", burst...)
	for i, v := range s.recorded("hall.counter", len(burst)) {
		if v != float64(i%2) {
			t.Fatalf("reading %d of the burst is %v", i, v)
		}
	}
	exported := s.keepmq("history", "export", "pump-7", "hall.firmware.oven").ends(0, anHourAgo.Format(time.RFC3339Nano)+`,.*,'1\.10\n.*,'\n`)
	s.shows(s.org+"/channels", `"hall.firmware.oven","last":\{[^}]*"text":"","empty":true`, `18446744073709551615"\},"unit":"W"`)
	s.keepmq("history", "list", "pump-7").ends(0, `firmware.oven +""`, "18446744073709551615 W")
	if status := s.keepmq("edge", "status", "pump-7").ends(0); strings.Contains(status, "Problem") {
		t.Errorf("a message that lacks a field is a problem: %s", status)
	}

	s.keepmq("history", "delete", "pump-7", "hall.firmware.oven", "--yes").ends(0)
	s.keepmq("history", "import", s.write("export.csv", exported)).ends(0)
	if again := s.keepmq("history", "export", "pump-7", "hall.firmware.oven").ends(0); again != exported {
		t.Errorf("exported\n%s\nand after an import\n%s", exported, again)
	}

	// The devices are silent now. That fails only the version with other topics.
	s.configure(config, "4s", address, "tele/+/SENSRO", "loger").ends(1, "rolled back: source hall gives no values with it", "check topic")
	s.configure(config, "2m", address, "tele/+/SENSOR", "logger").ends(0, "Runs: +version 3")
}

func TestMeterAsADeviceOfItsOwn(t *testing.T) {
	s := newSite(t)
	text := s.keepmq("edge", "import", s.write("map.csv", "Register;Name;Type;Scale;Unit\r\n40001;Pressure;U16;0,1;bar\r\n30008;Speed;U16;1;rpm\r\n"),
		"modbus://"+s.machines().TCP, "--numbering", "40001").ends(0, "Points: 2")
	_, points, _ := strings.Cut(text, "sources:\n")
	config := "host: false\nsources:\n" + points + "    device: meter:m-1\n    interval: 200ms\n"
	agent := s.agent()
	s.configure("%s", config).ends(1, "only a gateway may publish for others")
	agent.kill()

	s.keepmq("type", "create", "hub", "--gateway").ends(0)
	s.keepmq("type", "create", "meter").ends(0)
	s.keepmq("device", "create", "hub", "hub-1").ends(0)
	s.keepmq("device", "create", "meter", "m-1").ends(0)
	token := s.keepmq("device", "enrol", "hub", "hub-1", "--json").says(`"token": ?"([^"]+)"`)
	s.keepmqEdge(token, "--dir", "hub", "--token-stdin", "--server", "https://"+s.web.address, "--broker", s.mqtt.address)
	s.shows(s.org+"/edge/hub-1", `"connected":true`)
	file := s.write("hub.yaml", config)
	s.keepmq("edge", "configure", "hub-1", file).ends(1, "may not publish for meter:m-1", "attach it")
	s.keepmq("history", "query", "m-1", "Pressure").ends(1, "has no channel")

	attach := func(gateway string) {
		s.api.Call("PATCH", s.org+"/devices/meter/m-1", map[string]string{"gateway": gateway}, nil)
	}
	attach("hub:hub-1")
	s.keepmq("edge", "configure", "hub-1", file).ends(0)
	s.keepmq("edge", "status", "hub-1", "--values").ends(0, "meter.Pressure")
	s.shows(s.org+"/channels?device=m-1", `"Pressure","last":\{[^}]*"value":21.5\},"unit":"bar"`, `"Speed","last":\{[^}]*"value":900\},"unit":"rpm"`)

	// What the server refuses for the meter is counted, and whoever sees the gateway gets none of it.
	attach("")
	s.shows(s.org+"/edge/hub-1", `"device meter:m-1","problem":"the gateway may not publish`)
	s.shows(s.org+"/edge/hub-1", `"readings":[1-9]\d*,"reason":"the gateway may not publish for their device"`)
	s.shows(s.org+"/channels?device=hub-1", `"dropped.count"`)
	s.keepmq("history", "query", "hub-1", "meter.Pressure").ends(1, "has no channel")
	if status := s.keepmq("edge", "status", "hub-1", "--values").ends(0); strings.Contains(status, "meter.Pressure") {
		t.Errorf("the gateway shows the meter's values: %s", status)
	}
	attach("hub:hub-1")
	s.await("^false$", func() string {
		return fmt.Sprint(strings.Contains(s.keepmq("edge", "status", "hub-1").ends(0), "Problem"))
	})
}
