package browser

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestClusterPage(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	first := server.Start(t, dir)
	address := func() string { return fmt.Sprint("127.0.0.1:", server.FreePort(t)) }
	cluster := func(args ...string) (invite struct{ Address, Code string }) {
		out, err := exec.Command(server.Program(t), append([]string{"cluster", "--json", "--data", dir}, args...)...).CombinedOutput()
		if err != nil || json.Unmarshal(out, &invite) != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return invite
	}
	cluster("init", "--groups", "2", "--address", address())
	var last *server.Server
	for range 2 {
		invite := cluster("invite")
		last = server.Start(t, filepath.Join(t.TempDir(), "data"), "--join", invite.Address, "--code", invite.Code, "--cluster-address", address())
	}
	defer last.Kill()
	compare(t, run(t, first, "cluster.mjs", map[string]any{"third": last.PID()}), map[string]string{
		"states":   `["up","up","unreachable"]`,
		"replicas": `["1, 2, 3 (unreachable)"]`,
		"too wide": `false`,
	})
}
