package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// relayingRelease is the last release whose nodes relay their clients to a group's leader.
const relayingRelease = "f921f4f"

// release returns the program of an earlier commit of this repository. It is built once, and
// kept in the user's cache folder. Its own packages are not optimised, which halves the time for that.
func release(t *testing.T, commit string) string {
	cache, err := os.UserCacheDir()
	must(t, err)
	program := filepath.Join(cache, "keepmq-test", commit, "keepmq")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Skipf("needs commit %s; fetch the repository's whole history", commit)
	}
	const script = `git -C ../../.. archive "$1" | tar -x -C "$2"
		cd "$2"
		go build -trimpath -buildvcs=false -gcflags="./...=-dwarf=false -N -l" -ldflags="-s -w -X main.version=$1" -o "$3.$$" ./cmd/keepmq
		mv "$3.$$" "$3"`
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", commit, t.TempDir(), program)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOGC=300")
	out, err := cmd.CombinedOutput()
	must(t, expect(err == nil, "build %s: %v\n%s", commit, err, out))
	return program
}

// A cluster of an earlier release is upgraded under load, one node after the other. Every node serves at every stage.
func TestRollingUpgrade(t *testing.T) {
	old := release(t, relayingRelease) // before the parallel tests, whose times a compiler would spoil
	t.Parallel()
	s := newCluster(t, options{firstProgram: old, config: "{}"})
	verifyAudit := s.watchAudit()
	s.nodes[0].storeData()
	s.nodes[1].storeVersion("2")
	var upgraded *neighbourhood
	for _, n := range s.nodes {
		n.program = nextProgram(t)
		if upgraded == nil {
			s.restart(n)
			upgraded = &neighbourhood{site: s}
			t.Cleanup(upgraded.tasks.Wait)
		} else {
			upgraded.disturb(fmt.Sprint(n, " upgraded"), n, n.stop)
			n.start()
		}
		s.healthy()
		s.load.flows()
		upgraded.settle(n)
	}
	s.nodes[2].checkData()
	upgraded.disturb("balance", nil, func() { s.nodes[0].cluster("balance") })
	s.finish()
	verifyAudit()
}
