package cluster

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

// A fleet that loses the control node between two phases goes on under the next.
func TestEdgeFleetAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	org, control := s.welcome.Org, s.leader(0)
	others := s.except(control)
	through := others[0]
	startAgent := func(id string) {
		var enrolment struct{ Token string }
		through.call(http.MethodPost, "/orgs/"+org+"/devices", map[string]string{"type": "sensor", "id": id}, nil)
		through.call(http.MethodPost, "/orgs/"+org+"/devices/sensor/"+id+"/enrolments", struct{}{}, &enrolment)
		agent := exec.CommandContext(t.Context(), through.program, "edge", "--server", "https://"+through.https, "--broker", through.mqtt,
			"--ca", s.welcome.CAFile, "--dir", t.TempDir(), "--token-stdin")
		agent.Stdin = strings.NewReader(enrolment.Token + "\n")
		must(t, agent.Start())
		t.Cleanup(func() { _ = agent.Wait() })
	}
	shows := func(pattern string) {
		await(t, "the fleet shows "+pattern, func() error {
			out, _ := through.run("edge", "fleet", "status", "sensors", "--org", org) // it fails during the election
			return matches(pattern, out)
		})
	}
	startAgent("first")
	startAgent("second")
	through.keepmq("edge", "fleet", "apply", "sensors", s.file("t.yaml", "host: false # ${device.id}"), "--type", "sensor", "--soak", "1h", "--org", org)
	shows("1 watching, 1 waiting")
	s.outage("control node killed", control.kill, others...)
	s.setNodes(others)
	through.keepmq("edge", "fleet", "apply", "sensors", "--soak", "0s", "--org", org)
	shows("(?s)State: +done.*2 healthy")
}
