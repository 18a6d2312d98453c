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
	key := "application:" + s.Application.Key
	const planted = "device:sensor:planted"
	compare(t, run(t, s, "incident.mjs", map[string]any{"stolen": s.Application.Key, "org": s.Org}), map[string]string{
		"credentials": text(t, []string{key, planted + " made by " + key + " (device.create)"}),
		"request":     `["device:write"]`,
		"planned": text(t, []string{
			"Lock " + key + " and end its connections. Undo lifts the lock.",
			"Disable " + planted + ". Undo enables it.",
			"Revoke the token of " + key + ". Undo makes the old token valid again.",
			"Revoke the token of " + planted + ". Undo makes the old token valid again.",
			"Issue a new token for " + key + ". Undo revokes it.",
			"Lift the lock on " + key + ". Undo locks it again.",
		}),
		"secrets":    `["New token, shown once"]`,
		"undone":     text(t, []string{"6. Lift the lock on " + key}),
		"report":     `null`,
		"status":     `["The incident is resolved.","<b>Replaced</b>","The affected credentials have been shut out."]`,
		"complaints": `[]`,
	})
}
