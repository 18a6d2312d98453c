//go:build linux

// Package sim builds and runs the cluster simulator: whole keepmq nodes and their clients in one process,
// on simulated machines and in virtual time. docs/design/simulator.md describes it.
//
//	go test ./test/robustness/sim -v -run Seeds -seed 7 -seeds 1
//
// Package machine has the computers, and package scenario has the clients, the faults and the checks.
package sim

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seedCount = flag.Uint64("seeds", 10, "how many seeds to run")
	duration  = flag.Duration("for", 0, "run further seeds for this long, instead of a number of them")
	onlyPlans = flag.String("plans", "", "skip the seeds whose plan, the first line of the schedule, does not match this pattern")
	repeats   = flag.Bool("repeats", false, "run TestRepeats")
	reuse     = flag.String("program", "", "the absolute path of a simulator that was built before")
)

// hung is the real time after which a run counts as an endless loop.
const hung = 15 * time.Minute

// productEdits and thresholds are all that the simulator changes in KeepMQ, unless a bug is switched on.
var productEdits = []edit{
	// The runtime's cleanups run outside the bubble, and so cannot wake the tuning of the garbage collector.
	insert("internal/server/node/collector.go", "func nextCollection() <-chan struct{} {", "if true { return nil }"),
	// Replicas apply half of the revocations late, so that a node has heard of one while its replica would still admit the client.
	insert("internal/cluster/replica/control.go", "import (", `simbytes "bytes"; simtime "time"`),
	insert("internal/cluster/replica/control.go", "func (c *Control) replay(index uint64, change []byte) error {",
		`if index%2 == 0 && index > c.applied.Load() && simbytes.Contains(change, []byte("mqtt_user SET disabled")) { simtime.Sleep(2 * simtime.Second) }`),
}

// resultsOf returns a folder that outlasts the test.
func resultsOf(t *testing.T, name ...string) string {
	dir := filepath.Join(moduleRoot(t), "bin", "sim", filepath.Join(name...))
	require.OK(t, os.MkdirAll(dir, 0o750))
	return dir
}

func simulator(t *testing.T) string {
	if *reuse != "" {
		return *reuse
	}
	// Go caches a test's result until a file changes that the test itself has looked at.
	for _, source := range []string{".", filepath.Join(moduleRoot(t), "internal")} {
		require.OK(t, filepath.WalkDir(source, func(_ string, _ fs.DirEntry, err error) error { return err }))
	}
	program := filepath.Join(resultsOf(t), "simulator")
	build(t, program, bugEdits()...)
	return program
}

// An outcome is that of one seed.
type outcome struct {
	output string
	failed bool
	cpu    time.Duration
}

// pathLength is that of each run's scratch folder. Paths appear in errors, whose sizes must not vary.
const pathLength = 100

// simulate runs one seed in a process of its own, and leaves its files in the folder results. bug may be empty.
func simulate(t *testing.T, program string, seed uint64, results, bug string) outcome {
	scratch := filepath.Join(os.TempDir(), "keepmq-sim-"+rand.Text())
	scratch += strings.Repeat("_", max(pathLength-len(scratch), 0))
	if err := os.Mkdir(scratch, 0o700); err != nil {
		return outcome{output: err.Error(), failed: true}
	}
	defer os.RemoveAll(scratch)

	ctx, cancel := context.WithTimeout(t.Context(), hung)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, fmt.Sprint("-seed=", seed))
	cmd.Dir = results
	cmd.Env = []string{
		"GOMAXPROCS=1", "GODEBUG=gcstoptheworld=2", "TZ=UTC", "BUG=" + bug,
		"TMPDIR=" + scratch, "KEEPMQ_CONFIG_DIR=" + scratch, "KEEPMQ_CA=" + scratch + "/ca.pem",
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // it prints where it loops
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return outcome{output: err.Error(), failed: true}
	}
	err = errors.Join(err, os.WriteFile(filepath.Join(results, "output.txt"), out, 0o600))
	return outcome{fmt.Sprintf("%.3000s", bytes.TrimSpace(out)), err != nil, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
}

// planMatches reports whether a seed's plan matches a pattern.
func planMatches(t *testing.T, program string, seed uint64, pattern string) bool {
	cmd := exec.CommandContext(t.Context(), program, fmt.Sprint("-seed=", seed), "-plan")
	cmd.Env = []string{"GOMAXPROCS=1"}
	plan, err := cmd.Output()
	require.OK(t, err)
	if len(plan) == 0 {
		t.Fatalf("%s is not a simulator", program)
	}
	matches, err := regexp.Match(pattern, plan)
	require.OK(t, err)
	return matches
}

func TestSeeds(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	program := simulator(t)
	began := time.Now()
	more := func(done uint64) bool {
		if *duration > 0 {
			return time.Since(began) < *duration
		}
		return done < *seedCount
	}
	var runs errgroup.Group
	runs.SetLimit(runtime.GOMAXPROCS(0))
	matched := 0
	for seed := *firstSeed; more(seed - *firstSeed); seed++ {
		if !planMatches(t, program, seed, *onlyPlans) {
			continue
		}
		matched++
		results := resultsOf(t, fmt.Sprint(seed))
		runs.Go(func() error {
			o := simulate(t, program, seed, results, "")
			if o.failed {
				t.Errorf("seed %d has failed; see %s\n%s", seed, results, o.output)
				return nil
			}
			t.Logf("seed %d: %.1f s of CPU, %s", seed, o.cpu.Seconds(), o.output)
			return os.RemoveAll(results)
		})
	}
	require.OK(t, runs.Wait())
	if matched == 0 {
		t.Error("no seed has run; give more -seeds, or other -plans")
	}
}

// TestRepeats runs each seed twice at once, and compares every packet that the clients saw, with its time.
func TestRepeats(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	if !*repeats {
		t.Skip("needs -repeats")
	}
	program := simulator(t)
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		var runs errgroup.Group
		var histories [2][]byte
		for i := range histories {
			results := resultsOf(t, fmt.Sprint(seed, "-", i))
			runs.Go(func() (err error) {
				t.Logf("seed %d: %s", seed, simulate(t, program, seed, results, "").output)
				histories[i], err = os.ReadFile(filepath.Join(results, "history.txt"))
				return err
			})
		}
		require.OK(t, runs.Wait())
		if !bytes.Equal(histories[0], histories[1]) {
			t.Errorf("seed %d has two histories; see %s", seed, resultsOf(t))
		}
	}
}
