package edge

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
)

// meter serves a Modbus device whose holding register 0 has a value, and that has no others.
func (s *site) meter(value byte) (address string) {
	return s.listen(func(c net.Conn) {
		for request := make([]byte, 12); ; {
			if _, err := io.ReadFull(c, request); err != nil {
				return
			}
			answer := []byte{0, 5, request[6], 3, 2, 0, value}
			if binary.BigEndian.Uint32(request[8:]) != 1 { // address 0, count 1
				answer = []byte{0, 3, request[6], 0x83, 2}
			}
			_, _ = c.Write(append(request[:4:4], answer...))
		}
	})
}

// anotherAgent creates a device, and starts its agent.
func (s *site) anotherAgent(id string) {
	var enrolment struct{ Token string }
	s.api.Call("POST", s.org+"/devices", map[string]string{"type": "sensor", "id": id}, nil)
	s.api.Call("POST", s.org+"/devices/sensor/"+id+"/enrolments", struct{}{}, &enrolment)
	s.keepmqEdge(enrolment.Token, "--dir", id, "--token-stdin", "--server", "https://"+s.web.address, "--broker", s.mqtt.address)
	s.shows(s.org+"/edge/"+id, `"online":true`)
}

const pumps = `variables:
  scale: 1
host: false
trial: %s
sources:
  - name: pump
    address: modbus://${meter}
    points: [{name: p, holding: %d, scale: ${scale}}]
`

func (s *site) fleet(args ...string) *process {
	return s.keepmq(append([]string{"edge", "fleet"}, args...)...)
}

func TestFleet(t *testing.T) {
	s := newSite(t)
	s.agent()
	s.anotherAgent("pump-8")
	good, bad := s.write("good.yaml", fmt.Sprintf(pumps, "1m", 0)), s.write("bad.yaml", fmt.Sprintf(pumps, "1s", 9))
	s.keepmq("edge", "check", good).ends(1, "without a value for meter", "--set meter=VALUE")
	s.keepmq("edge", "check", good, "--set", "meter=plc", "--set", "scale=x").ends(1, "line 8: `x` must be a number")
	s.keepmq("edge", "check", good, "--set", "meter=plc").ends(0, "Variables: meter, scale")
	s.fleet("apply", "pumps", good, "--type", "sensor").ends(1, "nothing was changed", "sensor:pump-7: it has no value for meter")

	values := s.write("values.csv", fmt.Sprintf("\uFEFFDevice;meter;scale\r\npump-7;%s;\r\npump-8;%s;10\r\n", s.meter(7), s.meter(8)))
	s.keepmq("edge", "variables", "import", values).ends(0, "2 of 2 devices")
	s.fleet("preview", "pump-8", good).ends(0, `scale: 10}`)
	s.fleet("apply", "pumps", good, "--type", "sensor", "--soak", "0s").ends(0, "To change: +2", "sensor:sensor-1 +no agent +it has no value for meter")
	s.fleet("status", "pumps", "--wait").ends(0, "State: +done", "2 healthy, 1 no agent")
	s.shows(s.org+"/readings?device=pump-7&channel=pump.p", `"value":7\b`)
	s.shows(s.org+"/readings?device=pump-8&channel=pump.p", `"value":80\b`)

	s.fleet("apply", "pumps", bad, "--comment", "Wrong register").ends(0, "Revision: +2")
	s.fleet("status", "pumps", "--wait").ends(1, "State: +halted", "1 waiting, 1 failed", "sensor:pump-7 +failed +it rolled back: source pump gives no values")
	s.shows(s.org+"/alerts", "edge.halted")
	s.keepmq("edge", "versions", "pump-7").ends(0, "2 .*fleet pumps, revision 2 +Wrong register +rolled-back")
	s.fleet("back", "pumps").ends(0, "Revision: +3", "Back to revision 1")
	s.fleet("status", "pumps", "--wait").ends(0, "1 healthy, 1 current")
	s.fleet("revisions", "pumps").ends(0, "3 .*Back to revision 1")
	s.fleet("show", "pumps", "2").ends(0, `holding: 9, scale: \$\{scale\}`)

	s.keepmq("edge", "configure", "pump-7", s.write("none.yaml", "sources: []"), "--no-wait").ends(0, "The fleet pumps leaves this device alone")
	s.keepmq("edge", "variables", "set", "pump-8", "scale=100").ends(0)
	s.keepmq("edge", "variables", "show", "pump-8").ends(0, "Fleet: +pumps", "scale=100")
	s.shows(s.org+"/readings?device=pump-8&channel=pump.p", `"value":800\b`)
	s.fleet("devices", "pumps", "--state", "manual").ends(0, "sensor:pump-7 +online +manual")
	s.fleet("adopt", "pump-7").ends(0, "follows the fleet pumps")
	s.keepmq("edge", "variables", "unset", "pump-8", "meter").ends(1, "sensor:pump-8 +invalid +it has no value for meter")
	s.status(`"running":5,"progress":"applied"`)
	s.keepmq("edge", "show", "pump-7").ends(0, "from the fleet pumps, revision 3", "scale: 1}")
	s.fleet("list").ends(0, "pumps +type sensor +3 ")
	s.fleet("delete", "pumps", "--yes").ends(0)
	s.audited("edge.variables", "edge.fleet.apply", "edge.fleet.phase", "edge.fleet.halt", "edge.fleet.back", "edge.fleet.adopt", "edge.fleet.delete")
}

func TestFleetRights(t *testing.T) {
	s := newSite(t)
	s.api.Call("POST", "/orgs", map[string]string{"id": "other1"}, nil)
	s.api.Call("POST", "/orgs/other1/types", map[string]string{"id": "sensor"}, nil)
	s.api.Call("POST", "/orgs/other1/devices", map[string]string{"type": "sensor", "id": "theirs"}, nil)
	change := map[string]string{"type": "sensor", "text": "sources: []"}
	s.api.Call("PUT", s.org+"/edge-fleets/pumps", change, nil)
	s.shows(s.org+"/edge-fleets/pumps", `"total":2,`)
	large := "sources: []\n# " + strings.Repeat("x", 250<<10)
	s.fleet("preview", "pump-7", s.write("large.yaml", large)).ends(0)
	s.fleet("apply", "pumps", "large.yaml").ends(0, "Revision: +2")
	rows := []byte("device,a\n")
	for i := range 10_000 {
		rows = fmt.Appendf(rows, "theirs%.0d,1\n", i)
	}
	s.keepmq("edge", "variables", "import", s.write("large.csv", string(rows))).ends(1, `"theirs" not found`)
	stranger, reader := s.key("/orgs/other1", "owner"), s.key(s.org, "PD_READER_USER")
	for _, c := range []struct {
		method, path string
		body         any
		reads        bool
	}{
		{"GET", "/edge-fleets", nil, true},
		{"GET", "/edge-fleets/pumps/devices", nil, true},
		{"GET", "/edge-fleets/pumps/revisions/latest", nil, true},
		{"GET", "/edge/pump-7/variables", nil, true},
		{"POST", "/edge/pump-7/preview", struct{}{}, true},
		{"PUT", "/edge-fleets/pumps", change, false},
		{"POST", "/edge-fleets/pumps/control", map[string]string{"do": "pause"}, false},
		{"POST", "/edge-variables", map[string]any{"devices": []any{}}, false},
		{"POST", "/edge/pump-7/adopt", nil, false},
		{"DELETE", "/edge-fleets/pumps", nil, false},
	} {
		s.refused(stranger.Do(t.Context(), c.method, s.org+c.path, c.body, nil), "organisation")
		if err := reader.Do(t.Context(), c.method, s.org+c.path, c.body, nil); (err == nil) != c.reads {
			t.Errorf("%s %s for a reader: %v", c.method, c.path, err)
		}
	}
}
