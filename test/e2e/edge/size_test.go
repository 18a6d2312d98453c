package edge

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

var measure = flag.Duration("edge.measure", 0, "measure the agent's memory and rate for this long")

// TestSize uses everything at once: 1,000 registers a second, encrypted OPC UA, MQTT, the
// local page, a busy tunnel, and an outage with its backlog.
func TestSize(t *testing.T) {
	if *measure == 0 {
		t.Skip("run with -edge.measure 2m")
	}
	s := newSite(t)
	m, target := s.machines(), s.echo(nil)
	broker, publish := s.mosquitto()
	publish("-r", "-t", "t", "-m", "1")
	text := s.keepmqEdge("", "discover", "opc.tcp://"+m.OPCUA, broker, "--ca-file", "ca.pem", "--listen", "1").ends(0)
	text += "  - name: m\n    address: modbus://" + m.TCP + "\n    unit: 13\n    points:\n"
	for i := range 1000 {
		text += fmt.Sprintf("      - {name: register_%d, holding: %[1]d, scale: 0.1}\n", i)
	}
	s.keepmqEdge(password, "password").ends(0)
	agent := s.agent("--allow", target, "--page", "127.0.0.1:0")
	s.configure("%s", text).ends(0)
	page, c := s.page(agent), s.through(s.keepmq("edge", "connect", "pump-7", target))
	require.OK(t, c.SetDeadline(time.Time{}))
	go func() { _, _ = io.Copy(io.Discard, c) }()
	began, before := time.Now(), len(s.recorded("m.register_999", 1))
	s.mqtt.pull()
	for tick := time.Tick(time.Second); time.Since(began) < *measure; <-tick {
		page()
		if time.Since(began) > *measure/4 {
			s.mqtt.plug()
		}
		_, err := c.Write(make([]byte, 1<<20))
		require.OK(t, err)
	}
	s.status(`"waiting":0`)
	rate := float64(len(s.recorded("m.register_999", 1))-before) * 1000 / time.Since(began).Seconds()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", agent.Process.Pid))
	require.OK(t, err)
	agent.kill()
	cpu := agent.ProcessState.UserTime() + agent.ProcessState.SystemTime()
	t.Logf("%.0f registers a second in the history, %.1f%% of a core, %s", rate, 100*cpu.Seconds()/time.Since(began).Seconds(),
		regexp.MustCompile(`(VmHWM|RssAnon|RssFile).*`).FindAll(status, -1))
}
