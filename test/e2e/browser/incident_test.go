package browser

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestIncident(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	thief := exec.Command(server.Program(t), "device", "create", "sensor", "planted", "--key", s.Application.Key, "--server", s.ConsoleURL, "--ca", s.CAFile)
	thief.Env = []string{"KEEPMQ_TOKEN=" + s.Application.Token, "XDG_CONFIG_HOME=" + t.TempDir()}
	if out, err := thief.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	compare(t, run(t, s, "incident.mjs", map[string]any{"stolen": s.Application.Key, "org": s.Org}), map[string]string{
		"credentials": `2`,
		"request":     `1`,
		"planned":     `6`,
		"secrets":     `1`,
		"undone":      `1`,
		"report":      `null`,
		"status":      `["The incident is resolved.","<b>Replaced</b>","The affected credentials have been shut out."]`,
		"complaints":  `[]`,
	})
}
