package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestEdgeAgent(t *testing.T) {
	t.Parallel()
	s, dir := server.Start(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	var enrolment struct{ Token string }
	var app struct{ Key, Token string }
	api := s.SignIn()
	api.Call("POST", "/orgs/"+s.Org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	api.Call("POST", "/orgs/"+s.Org+"/apps", map[string]string{"role": "manager"}, &app)
	input := map[string]any{"program": server.Program(t), "dir": dir, "ca": s.CAFile, "token": enrolment.Token, "app": app}
	compare(t, run(t, s, "agent.mjs", input), map[string]string{
		"compared":   `["Should run: version 2","Runs: version 1"]`,
		"too wide":   `[]`,
		"axe":        `[]`,
		"complaints": `[]`,
	})
}
