package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestEdgeFleet(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	var enrolment struct{ Token string }
	api := s.SignIn()
	api.Call("POST", "/orgs/"+s.Org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	api.Call("POST", "/orgs/"+s.Org+"/devices", map[string]string{"type": "sensor", "id": "sensor-2"}, nil)
	input := map[string]any{"program": server.Program(t), "dir": t.TempDir(), "ca": s.CAFile, "token": enrolment.Token}
	compare(t, run(t, s, "edge_fleet.mjs", input), map[string]string{
		"too wide":   `[]`,
		"axe":        `[]`,
		"complaints": `["Failed to load resource: the server responded with a status of 422 ()"]`, // the import that was refused
	})
}
