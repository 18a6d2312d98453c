package edge

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// writer starts the agent with a list of writable points, to which it adds a max_age that no slow test reaches.
func (s *site) writer(format string, a ...any) *process {
	s.Helper()
	s.write("writable.yaml", "max_age: 1h\n"+fmt.Sprintf(format, a...))
	return s.agent("--writable", "writable.yaml")
}

func (s *site) set(assignment string) *process {
	return s.keepmq("edge", "write", "pump-7", assignment, "--expires", "5m")
}

// queue sends a write through the API, and returns the command's path.
func (s *site) queue(point, value string, seconds int) string {
	var sent struct{ Items []struct{ ID string } }
	s.api.Call("POST", s.org+"/commands", map[string]any{
		"devices": []string{"sensor:pump-7"}, "name": "write", "payload": fmt.Sprintf(`{"point":%q,"value":%s}`, point, value), "expires_seconds": seconds,
	}, &sent)
	return s.org + "/commands/" + sent.Items[0].ID
}

// ends waits for a command's reply, and checks it.
func (s *site) ends(command, status string, parts ...string) {
	s.Helper()
	s.shows(command, `"status":"(succeeded|failed|expired|cancelled)"`)
	var c struct{ Status, Reply string }
	s.api.Call("GET", command, nil, &c)
	for _, part := range append(parts, "") {
		if c.Status != status || !strings.Contains(c.Reply, part) {
			s.Errorf("got %+v, want %s and %s", c, status, part)
		}
	}
}

// peek asks the Modbus TCP simulator for registers, without the agent.
func (s *site) peek(unit, function, first, count byte) []byte {
	s.Helper()
	c, err := net.Dial("tcp", s.machines().TCP)
	require.OK(s, err)
	defer c.Close()
	_, err = c.Write([]byte{0, 1, 0, 0, 0, 6, unit, function, 0, first, 0, count})
	require.OK(s, err)
	answer := make([]byte, 9+2*int(count))
	_, err = io.ReadFull(c, answer)
	require.OK(s, err)
	return answer[9:]
}

// wrote checks how many writes a unit of the Modbus TCP simulator has had.
func (s *site) wrote(unit byte, want uint16) {
	s.Helper()
	if got := binary.BigEndian.Uint16(s.peek(unit, 4, 0, 1)); got != want {
		s.Errorf("the machine has had %d writes, want %d", got, want)
	}
}

// A tap is a Modbus TCP proxy that holds back the answers to one function until it is opened.
type tap struct {
	address string
	held    atomic.Int32
	open    func()
}

func (s *site) tap(function byte) *tap {
	opened, machine := make(chan struct{}), s.machines().TCP
	x := &tap{open: sync.OnceFunc(func() { close(opened) })}
	s.Cleanup(x.open)
	x.address = s.listen(func(c net.Conn) {
		far, err := net.Dial("tcp", machine)
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(far, c); far.Close() }()
		for {
			answer := make([]byte, 260)
			n, err := io.ReadAtLeast(far, answer, 8)
			if err != nil {
				return
			}
			if answer[7] == function {
				x.held.Add(1)
				<-opened
			}
			_, _ = c.Write(answer[:n]) // the agent may be gone
		}
	})
	return x
}

func (s *site) holds(x *tap) {
	s.Helper()
	s.await("^[1-9]", func() string { return fmt.Sprint(x.held.Load()) })
}

const speedOnly = `sources: [{name: drive, address: "modbus://%s", unit: %d, timeout: 1m, points: [{name: speed, holding: 0, type: uint16, min: 0, max: 1500}]}]`

func TestWriteModbus(t *testing.T) {
	s := newSite(t)
	m := s.machines()
	s.writer(`
sources:
  - name: tcp
    address: modbus://%s
    unit: 20
    timeout: 1m
    points: &points
      - {name: setpoint, holding: 0, type: int16, scale: 0.1, offset: -1, min: -40, max: 90, unit: °C}
      - {name: speed, holding: 1, type: uint16, min: 0, max: 1500, function: 16}
      - {name: flow, holding: 2, type: float32, order: CDAB, min: 0, max: 100}
      - {name: total, holding: 4, type: uint64, order: ABCD, min: 0, max: 18446744073709551615}
      - {name: limited, holding: 50, type: uint16, min: 0, max: 200}
      - {name: absent, holding: 99, type: uint16, min: 0, max: 1}
      - {name: run, coil: 1}
      - {name: fan, coil: 2, function: 15}
  - {name: serial, address: %s, parity: none, unit: 20, timeout: 1m, points: *points}
  - {name: tunnelled, address: "modbus-rtu://%s", unit: 20, timeout: 1m, points: *points}
`, m.TCP, m.SecondSerial, m.RTU)
	// The configuration polls the same lines. It gives a listed name another address, which must not count for writing.
	s.configure(`
host: false
sources:
  - {name: tcp, address: "modbus://%s", unit: 20, timeout: 1m, points: [{name: setpoint, holding: 30}]}
  - {name: serial, address: %s, parity: none, unit: 20, timeout: 1m, interval: 100ms, points: [{name: speed, holding: 1}, {name: writes, input: 0}]}
`, m.TCP, m.SecondSerial).ends(0)
	s.keepmq("edge", "status", "pump-7").ends(0, `Writable: +tcp.setpoint, -40 to 90 °C \(modbus://\S+ unit 20 holding 0\)`, `serial.run, true or false`)

	replies := map[string]string{}
	for _, source := range []string{"tcp", "serial", "tunnelled"} {
		for _, x := range [][3]string{
			{"setpoint", "-5.1", "-1"}, {"speed", "1400", "0"}, {"speed", "1480", "1400"}, {"flow", "21.3", "0"},
			{"total", "18446744073709551614", "0"}, {"run", "true", "false"}, {"fan", "true", "false"},
		} {
			replies[s.queue(source+"."+x[0], x[1], 600)] = fmt.Sprintf(`"value":%s,"previous":%s}`, x[1], x[2])
		}
	}
	for command, reply := range replies {
		s.ends(command, "succeeded", `"outcome":"written"`, reply)
	}
	want := []byte{0xFF, 0xD7, 0x05, 0xC8, 0x66, 0x66, 0x41, 0xAA, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFE}
	if got := s.peek(20, 3, 0, 8); !bytes.Equal(got, want) {
		t.Errorf("the registers hold %X, want %X", got, want)
	}
	if got := s.peek(20, 4, 1, 1); got[1] != 15 {
		t.Errorf("the last write had function %d", got[1])
	}
	s.shows(s.org+"/edge/pump-7?values=true", `"serial.speed","value":"1480"`, `"serial.writes","value":"7"`)

	s.set("tcp.setpoint=21.5").ends(0, `^tcp.setpoint is now 21.5; it was -5.1.\n$`)
	s.set("tcp.limited=150").ends(1, "150 was written to tcp.limited, but it reads back as 100")
	s.set("tcp.setpoint=21,5").ends(2, "true, false or a number")
	s.wrote(20, 9)
	s.audited(`command.send`, `"point":"tcp.setpoint"`, `"value":"21.5"`)
	for _, x := range [][3]string{
		{"tcp.setpoint", "90.1", "takes -40 to 90, not 90.1"},
		{"tcp.setpoint", "21.55", "the nearest values are 21.5 and 21.6"},
		{"tcp.setpoint", `"21.5"`, "takes a number"},
		{"tcp.run", "1", "takes true or false"},
		{"tcp.other", "1", "does not list"},
		{"tcp.absent", "1", "no such address"},
	} {
		s.ends(s.queue(x[0], x[1], 600), "failed", `"outcome":"refused"`, "nothing was written", x[2])
	}
	s.keepmq("command", "send", "pump-7", "reboot", "--wait").ends(1, "has only the command write")
	s.wrote(20, 9)
}

func TestWriteOPCUA(t *testing.T) {
	s := newSite(t)
	address := "opc.tcp://" + s.machines().OPCUA
	s.write("edge-data/secrets/plc", "open sesame")
	found := s.keepmqEdge("", "discover", address)
	found.ends(0)
	s.writer(`
sources:
  - name: press
    address: %s
    fingerprint: %q
    username: reader
    password_file: plc
    timeout: 1m
    points:
      - {name: target, node: "nsu=urn:plant;s=Target", type: float32, min: 0, max: 80}
      - {name: batch, node: "nsu=urn:plant;s=Batch", type: uint16, scale: 10, min: 0, max: 1000}
      - {name: enable, node: "nsu=urn:plant;s=Enable", type: bool}
      - {name: running, node: "nsu=urn:plant;s=Running", type: bool}
      - {name: mistyped, node: "nsu=urn:plant;s=Recipe", type: int32, min: 0, max: 9}
`, address, found.says(`fingerprint: "(\w+)"`))
	s.ends(s.queue("press.target", "61.7", 600), "succeeded", `"value":61.7,"previous":0}`)
	s.ends(s.queue("press.batch", "250", 600), "succeeded", `"value":250,`)
	s.ends(s.queue("press.enable", "true", 600), "succeeded", `"value":true,"previous":false}`)
	s.ends(s.queue("press.running", "false", 600), "failed", "nothing was written", "BadUserAccessDenied")
	s.ends(s.queue("press.mistyped", "1", 600), "failed", "nothing was written", "has the type uint16")
	s.keepmqEdge("", "discover", address).ends(0, `s=Target"}  # 61.7`, `s=Batch"}  # 25\n`, `s=Enable"}  # true`, `s=Running"}  # true`)
}

func TestWritingIsOffWithoutAGoodList(t *testing.T) {
	s := newSite(t)
	list := fmt.Sprintf("max_age: 1h\n"+speedOnly, s.machines().TCP, 21)
	agent := s.agent()
	s.keepmq("edge", "status", "pump-7").ends(0, "Writing: +off: the agent runs without --writable")
	s.set("drive.speed=1").ends(1, "nothing was written: the agent runs without --writable")
	agent.kill()

	s.agent("--writable", "writable.yaml")
	s.set("drive.speed=2").ends(1, "nothing was written.*no such file")
	s.shows(s.org+"/alerts", "list of writable points cannot be read")
	s.write("writable.yaml", strings.Replace(list, ", max: 1500", "", 1))
	s.set("drive.speed=3").ends(1, "source drive, point speed: give min and max")
	s.keepmqEdge("", "check-writable", "writable.yaml").ends(1, "source drive, point speed: give min and max")
	s.keepmqEdge("", "check-writable", s.write("edge-data/writable.yaml", list)).ends(1, "in the agent's folder")
	s.wrote(21, 0)

	file := s.write("writable.yaml", "\ufeff"+strings.ReplaceAll(list, "\n", "\r\n"))
	s.keepmqEdge("", "check-writable", file).ends(0, `drive.speed +0 to 1500 +uint16`)
	s.set("drive.speed=4").ends(0, "is now 4")
	require.OK(t, os.Remove(file))
	s.set("drive.speed=5").ends(1, "nothing was written")
	s.wrote(21, 1)
}

func TestKilledAgentDoesNotWriteAgain(t *testing.T) {
	s := newSite(t)
	machine := s.tap(6)
	agent := s.writer(speedOnly, machine.address, 22)
	first := s.queue("drive.speed", "100", 600)
	s.holds(machine)
	second := s.queue("drive.speed", "200", 600)
	agent.kill()
	machine.open()
	s.agent("--writable", "writable.yaml")
	s.ends(first, "failed", `"outcome":"unknown"`, "crashed or lost power")
	s.ends(second, "succeeded", `"value":200,"previous":100}`)
	s.wrote(22, 2)
}

func TestWriteIsReportedAfterAReconnect(t *testing.T) {
	s := newSite(t)
	machine := s.tap(6)
	agent := s.writer(speedOnly, machine.address, 23)
	command := s.queue("drive.speed", "100", 600)
	s.holds(machine)
	s.web.pull()
	machine.open()
	agent.says("command ended")
	s.status(`"online":false`)
	s.shows(s.queue("drive.speed", "200", 1), `"status":"expired"`)
	s.web.plug()
	s.ends(command, "succeeded", `"value":100,`)
	s.ends(s.queue("drive.speed", "300", 600), "succeeded", `"previous":100}`)
	s.wrote(23, 2)
}

func TestWriteExpiresWhileTheMachineIsSlow(t *testing.T) {
	s := newSite(t)
	machine := s.tap(3)
	s.writer(speedOnly, machine.address, 24)
	command := s.queue("drive.speed", "100", 2)
	expires, err := time.Parse(time.RFC3339, s.shows(command, `"expires":"([^"]+)"`))
	require.OK(t, err)
	s.await("true", func() string { return fmt.Sprint(time.Since(expires) > time.Second) }) // the API may leave out the fraction
	machine.open()
	s.shows(command, `nothing was written: the command expired|"status":"expired"`) // on a slow computer, it never reaches the agent
	s.ends(s.queue("drive.speed", "200", 600), "succeeded", `"previous":0}`)
	s.wrote(24, 1)
}

func TestOnlyAnAuthorisedCommandWrites(t *testing.T) {
	s := newSite(t)
	machine := s.tap(3)
	agent := s.writer(speedOnly, machine.address, 25)
	const payload = `{"point":"drive.speed","value":1}`
	s.keepmq("pub", "iot-2/type/sensor/id/pump-7/cmd/write/fmt/json", payload).ends(0)

	// Another organisation has a device of the same name.
	var other struct{ ID string }
	s.api.Call("POST", "/orgs", map[string]string{"name": "Other"}, &other)
	s.api.Call("POST", "/orgs/"+other.ID+"/types", map[string]string{"id": "sensor"}, nil)
	s.api.Call("POST", "/orgs/"+other.ID+"/devices", map[string]string{"type": "sensor", "id": "pump-7"}, nil)
	request := map[string]any{"devices": []string{"sensor:pump-7"}, "name": "write", "payload": payload}
	s.api.Call("POST", "/orgs/"+other.ID+"/commands", request, nil)

	// The device is disabled while a write waits for the machine.
	command := s.queue("drive.speed", "100", 600)
	s.holds(machine)
	s.keepmq("device", "disable", "pump-7").ends(0)
	agent.says("no link")
	machine.open()
	agent.says("command ended")
	s.keepmq("device", "enable", "pump-7").ends(0)
	agent.kill()
	s.agent("--writable", "writable.yaml")
	s.ends(command, "failed", "nothing was written: the agent lost the server")
	s.ends(s.queue("drive.speed", "200", 600), "succeeded", `"previous":0}`)
	s.wrote(25, 1)
	s.shows("/orgs/"+other.ID+"/commands", `"status":"queued"`)
}

func TestRevocationStopsAWaitingWrite(t *testing.T) {
	s := newSite(t)
	machine := s.tap(3)
	agent := s.writer(speedOnly, machine.address, 26)
	s.queue("drive.speed", "100", 600)
	s.holds(machine)
	s.keepmq("incident", "open", "Missing", "--credential", "pump-7").ends(0)
	s.keepmq("incident", "contain", "--yes").ends(0)
	agent.says("no link")
	machine.open()
	agent.says("nothing was written: the agent lost the server")
	s.wrote(26, 0)
}

func TestWriteFromTheConsole(t *testing.T) {
	s := newSite(t)
	s.writer(speedOnly, s.machines().TCP, 27)
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: s.server.TLS()}}
	defer web.CloseIdleConnections()
	page := func(method string, form url.Values) string {
		address := fmt.Sprintf("https://localhost:%d/edge?org=%s&device=sensor:pump-7", s.server.HTTPSPort, s.server.Org)
		request, err := http.NewRequestWithContext(s.Context(), method, address, strings.NewReader(form.Encode()))
		require.OK(t, err)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		request.Header.Set("Sec-Fetch-Site", "same-origin")
		request.Header.Set("Cookie", "__Host-keepmq="+s.api.Token())
		response, err := web.Do(request)
		require.OK(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		require.OK(t, err)
		return string(body)
	}
	write := func(point, value string) string {
		return page("POST", url.Values{"org": {s.server.Org}, "device": {"sensor:pump-7"}, "do": {"write"}, "point": {point}, "value": {value}})
	}
	s.await(`<option value="drive.speed">drive.speed \(0 to 1500\)`, func() string { return page("GET", nil) })
	if !strings.Contains(write("", "1"), "ame the point") || !strings.Contains(write("drive.speed", "1,5"), "true, false or a number") {
		t.Error("a mistake in the form is not explained")
	}
	s.wrote(27, 0)
	s.await("drive.speed is now 120", func() string {
		text := page("GET", nil)
		if !strings.Contains(text, `hx-select="#writes"`) && !strings.Contains(text, "is now") { // on a slow computer, the first may expire
			return write("drive.speed", "120")
		}
		return text
	})
}
