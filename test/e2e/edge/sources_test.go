package edge

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

func TestModbus(t *testing.T) {
	s := newSite(t)
	m := s.machines()
	sensor := s.cable(m.TCP)
	s.agent()
	s.configure(`
host: false
sources:
  - name: pump
    address: modbus://%s
    timeout: 1m
    points: &points
      - {name: pressure, holding: 0, scale: 0.1, offset: -1, unit: bar}
      - {name: signed, holding: 1, type: int16}
      - {name: abcd, holding: 2, type: float32}
      - {name: cdab, holding: 4, type: float32, order: CDAB}
      - {name: badc, holding: 6, type: int32, order: BADC}
      - {name: dcba, holding: 8, type: float64, order: DCBA}
      - {name: energy, holding: 12, type: uint64, order: CDAB}
      - {name: label, holding: 16, type: string, length: 3}
      - {name: wrong, holding: 19}
      - {name: flag, holding: 20, bit: 2}
      - {name: swapped, holding: 4, type: float32}
      - {name: rpm, input: 7}
      - {name: hot, input: 7, max: 100}
      - {name: valve, coil: 0, count: 10}
      - {name: door, discrete: 3}
  - {name: serial, address: %s, parity: none, timeout: 5s, points: *points}
  - {name: tunnelled, address: "modbus-rtu://%s", timeout: 1m, points: *points}
  - {name: absent, address: %[2]s, parity: none, unit: 2, timeout: 50ms, points: [{name: x, holding: 0}]}
  - {name: row, address: "modbus://%[4]s", unit: 10, interval: 1h, timeout: 1m, points: [{name: r, holding: 0, count: 250}]}
`, sensor.address, m.Serial, m.RTU, m.TCP).ends(0, `Runs: +version 1`)
	for _, source := range []string{"pump", "serial", "tunnelled"} {
		for point, want := range map[string]float64{"pressure": 20.5, "signed": -40, "abcd": 21.3, "cdab": 2.5, "badc": -123456, "dcba": 1234.5678,
			"energy": 5e9, "flag": 1, "rpm": 900, "valve_8": 0, "valve_9": 1, "door": 1} {
			if got := s.recorded(source+"."+point, 1)[0]; got != want {
				t.Errorf("%s.%s is %v, want %v", source, point, got, want)
			}
		}
	}
	if got := fmt.Sprint(s.recorded("row.r_124", 1), s.recorded("row.r_249", 1)); got != "[1] [2]" {
		t.Errorf("250 registers did not take two requests: %s", got)
	}
	s.keepmq("edge", "status", "pump-7", "--values").ends(0, `pump.wrong \(holding 19\): the device has no such address`,
		`pump.swapped \(holding 4\): .*try order CDAB`, `pump.hot \(input 7\): the value is above max 100`, `absent \(/dev/pts/\d+ unit 2\): no answer`,
		`pump.pressure +20.5 bar`, `pump.label +PUMP-7`, `pump.hot +900 \(bad\)`)
	s.shows(s.org+"/readings?device=pump-7&channel=pump.hot", "has no channel")
	s.shows(s.org+"/alerts", "edge.sensor")

	sensor.pull()
	s.status(`"source":"pump","place":"modbus://`)
	s.recorded("serial.rpm", len(s.recorded("serial.rpm", 1))+1)
	sensor.plug()
	s.recorded("pump.rpm", len(s.recorded("pump.rpm", 1))+1)
}

func TestOPCUA(t *testing.T) {
	s := newSite(t)
	press := s.cable(s.machines().OPCUA)
	s.write("edge-data/secrets/plc", "open sesame\r\n")
	s.write("edge-data/secrets/old", "guess")
	found := s.keepmqEdge("", "discover", "opc.tcp://"+press.address, "--username", "reader", "--password-file", "plc")
	text := found.ends(0, `security: "encrypt"`, `name: "Press.Oil_C", node: "nsu=urn:plant;s=Oil °C"}  # 61.7`)
	s.agent()
	s.configure(`%s
  - name: open
    address: opc.tcp://%s
    security: none
    interval: 200ms
    heartbeat: 1s
    points:
      - {name: strokes, node: "nsu=urn:plant;s=Strokes"}
      - {name: running, node: ns=2;s=Running}
      - {name: typo, node: ns=2;s=Nothing}
      - {name: broken, node: ns=2;s=Broken}
      - {name: curve, node: ns=2;s=Curve}
  - {name: replaced, address: "opc.tcp://%[2]s", fingerprint: %s, points: [{name: x, node: i=1}]}
  - {name: locked, address: "opc.tcp://%[2]s", fingerprint: %[4]q, username: reader, password_file: old, points: [{name: x, node: i=1}]}
host: false
`, text, press.address, strings.Repeat("ab", 32), found.says(`fingerprint: "(\w+)"`)).ends(0)
	if oil, strokes := s.recorded("opcua.Press.Oil_C", 1), s.recorded("opcua.Press.Strokes", 2); oil[0] != 61.7 || strokes[1] <= strokes[0] {
		t.Errorf("oil %v, strokes %v", oil, strokes)
	}
	s.recorded("open.running", 2) // it never changes
	if got := s.recorded("open.curve[1]", 1)[0]; got != 2 {
		t.Errorf("the second element of an array is %v", got)
	}
	s.status(`s=Nothing"[^}]*BadNodeIDUnknown`, `s=Broken"[^}]*BadSensorFailure`, `"replaced"[^}]*another fingerprint`, `"locked"[^}]*AccessDenied`)

	press.pull()
	s.status(`"source":"open","place":"opc.tcp`)
	press.plug()
	s.recorded("open.strokes", len(s.recorded("open.strokes", 1))+2)
}

// mosquitto starts a broker with TLS, and gives the agent its CA.
func (s *site) mosquitto() (address string, publish func(...string)) {
	s.certificate()
	ca, err := os.ReadFile(s.home + "/cert.pem")
	require.OK(s, err)
	s.write("edge-data/secrets/ca.pem", string(ca))
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(s, err)
	ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	s.start("", testtool.Path(s, "mosquitto"), "-c", s.write("mosquitto.conf",
		"user root\nlistener "+port+" 127.0.0.1\nallow_anonymous true\ncertfile cert.pem\nkeyfile key.pem\n")).says("running")
	return "mqtts://" + ln.Addr().String(), func(args ...string) {
		s.start("", append([]string{"mosquitto_pub", "-h", "127.0.0.1", "-p", port, "--cafile", "cert.pem", "-q", "1"}, args...)...).ends(0)
	}
}

func TestLocalMQTT(t *testing.T) {
	s := newSite(t)
	address, publish := s.mosquitto()
	publish("-r", "-t", "hall/plug", "-m", `{"energy":{"watts":[5]}}`)
	publish("-r", "-t", "hall/celsius", "-m", "1")
	s.keepmqEdge("", "discover", address).ends(1, "name the broker's CA in ca_file")
	text := s.keepmqEdge("", "discover", address, "--ca-file", "ca.pem", "--listen", "3").ends(0)
	s.agent()
	s.configure("%s    timeout: 1s\nhost: false\n", text).ends(0)
	s.status(`"hall/celsius","problem":"no message for 1s`)
	publish("-t", "hall/plug", "-m", "{broken")
	publish("-t", "hall/plug", "-m", `{"energy":{"watts":["60.5"]}}`)
	publish("-t", "hall/celsius", "-m", "21.5\n", "--repeat", "5")
	if got := fmt.Sprint(s.recorded("mqtt.hall_plug.energy.watts.0", 1), s.recorded("mqtt.hall_celsius", 5)); got != "[60.5] [21.5 21.5 21.5 21.5 21.5]" {
		t.Error(got)
	}
}

func TestDiscoverThroughTheDevice(t *testing.T) {
	s := newSite(t)
	args := []string{"edge", "discover", "--device", "pump-7", "modbus://" + s.machines().TCP, "--registers", "0-25"}
	s.keepmq(args...).ends(1, "offline")
	agent := s.agent()
	text := s.keepmq(args...).ends(0, `holding: 0}  # 215`, `# - .*holding: 21, count: 3}`, `input: 7}  # 900`, `coil: 9}  # true`, `discrete: 3}`)
	s.configure("%s", text).ends(0)
	s.recorded("unit1.input_7", 1)
	s.recorded("memory.percent", 1)
	s.audited("edge.discover")

	agent.kill()
	s.agent("--no-remote-config")
	s.keepmq(args...).ends(1, "--no-remote-config")
	s.configure("sources: []").ends(1, "--no-remote-config", "Runs: +version 1")
}
