package cluster

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Commands and their replies follow an agent's link to the next control node.
func TestEdgeCommandAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	org, control := s.initial.Org, s.leader(0)
	others := s.except(control)
	through := others[0]
	var enrolment struct{ Token string }
	through.call(http.MethodPost, "/orgs/"+org+"/devices", map[string]string{"type": "sensor", "id": "gw"}, nil)
	through.call(http.MethodPost, "/orgs/"+org+"/devices/sensor/gw/enrolments", struct{}{}, &enrolment)
	through.keepmq("command", "send", "gw", "write", "--org", org)
	agent := exec.CommandContext(t.Context(), through.program, "edge", "--server", "https://"+through.https, "--broker", through.mqtt,
		"--ca", s.initial.CAFile, "--dir", t.TempDir(), "--token-stdin")
	agent.Stdin = strings.NewReader(enrolment.Token + "\n")
	require.OK(t, agent.Start())
	t.Cleanup(func() { _ = agent.Wait() })
	replies := func(pattern string) {
		require.EventuallyOK(t, timeout, "the agent replies "+pattern, func() error {
			out, _ := through.run("command", "list", "gw", "--org", org) // it fails during the election
			return matches(pattern, out)
		})
	}
	replies("runs without --writable")
	s.outage("control node killed", control.kill, others...)
	s.setNodes(others)
	require.EventuallyOK(t, timeout, "the next command is queued", func() error {
		_, err := through.run("command", "send", "gw", "reboot", "--org", org)
		return err
	})
	replies("has only the command write")
}
