package formats

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// The last release with format 16 wrote this folder, and a backup of it. It is a cluster of one node, with all that
// TestFormat15 lists. Its history is in the control group, and the content of fw@3.0 is still in that group's log.
func TestFormat16(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format16")
	d.Org = "plain1"
	d.Args = []string{"--cluster-address", fmt.Sprint("127.0.0.1:", server.FreePort(t))}
	keepsHistoryAndArtifacts(d, map[string]string{"cluster verify --data " + d.Dir: `4 +history +1 `})
	d.Args = nil
	restore(d)
	keepsHistoryAndArtifacts(d, nil)
}

func keepsHistoryAndArtifacts(d *fixture.Installation, first map[string]string) {
	d.Start()
	defer d.Server.Kill()
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort)
	asSaved(d, "three cold rooms in Bremen\n", "login", "--server", address, "--email", "admin@example.com")
	file := filepath.Base(d.Dir) + ".bin"
	for _, commands := range []map[string]string{first, {
		"history list pump:p7":   `(?s)celsius.*kwh.*state`,
		"dashboard export Pumps": `"combine": "max"`,
	}} {
		for line, want := range commands {
			d.Await("keepmq "+line, func() bool {
				got := asSaved(d, "", strings.Fields(line)...)
				return regexp.MustCompile(want).MatchString(got)
			})
		}
	}
	out := asSaved(d, "", "artifact", "pull", "fw@3.0", "--out", file)
	if d.Read(file) != "replicated" {
		d.T.Errorf("the artifact has changed: %s", out)
	}
}
