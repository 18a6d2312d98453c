package browser

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestRolloutPages(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	s.SignIn().Call("POST", "/orgs/"+s.Org+"/devices", map[string]string{"type": "sensor", "id": "offline"}, nil)
	compare(t, run(t, s, "rollout.mjs", map[string]any{"org": s.Org, "token": s.Device.Token}), map[string]string{
		"downloads": `[200,403]`,
		"preview":   `[["2 chosen","1, then 1, then 2","offline, sensor-1"],0]`,
		"focus":     `"Pause"`,
		"asks":      `true`,
		"devices":   `["Waiting","Failed"]`,
		"resumed":   `["Waiting","Skipped"]`,
	})
}
