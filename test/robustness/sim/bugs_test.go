//go:build linux

package sim

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
)

var bugSeeds = flag.Uint64("bugs", 0, "how many seeds TestFindsBugs may try for each bug")

// A bug is put into KeepMQ to show that the simulator finds it.
type bug struct {
	name    string
	symptom string // a pattern for the output
	plans   string // a pattern for the plans that can show it; other seeds are skipped
	edit    edit   // in which BUG is true while this bug is switched on
}

const promotions = `disaster|interrupted-promotion|primary-snapshot`

var bugs = []bug{
	// KeepMQ has had these.
	{
		"data-folder-not-synced", `has stopped by itself`, `blackout|power-cut`,
		insert("internal/server/node/folder.go", "func syncParents(path string) {", "if BUG { return }"),
	},
	{
		"promotion-on-one-node", `loss:|history:|duplicate:`, `3 in the standby.*interrupted-promotion`,
		insert("internal/cluster/region_promise.go", "var failures []error", "if BUG { return nil }"),
	},
	{
		"primary-from-snapshot", `rollback:|loss:`, `primary-snapshot`,
		edit{"internal/cluster/rollback.go", "found != group.NoRollback", "found != group.NoRollback && !BUG"},
	},
	{
		"will-lost-by-refused-connect", `will: .* is lost`, `[45] nodes.*two-down`,
		insert("internal/cluster/sessionlink/held.go", "s.closed = true", "c.Refused = c.Refused && !BUG"),
	},
	{
		"stale-identifier-of-publisher", `loss:`, promotions,
		edit{"internal/storage/engine/embedded/rollback.go", "len(s.received) > 0", "len(s.received) > 0 && !BUG"},
	},
	{
		"stale-identifier-of-subscriber", `loss:`, promotions,
		edit{"internal/storage/engine/embedded/rollback.go", "if s.takesQoS2()", "if s.takesQoS2() && !BUG"},
	},

	// These are made up, to try further checks.
	{
		"log-not-synced", `loss:|history:|has stopped by itself`, `blackout|power-cut`,
		edit{"internal/cluster/raftlog/raftlog.go", "return l.file.SyncData()", "if at > 0 && BUG { return nil }; return l.file.SyncData()"},
	},
	{
		"repeat-stored-again", `duplicate:|history:`, `[345] nodes`,
		edit{"internal/cluster/sessionlink/serve.go", "n.stored[f.number]", "n.stored[f.number] && !BUG"},
	},
	{
		"offsets-not-reserved", `loss:`, `[345] nodes`,
		edit{"internal/storage/engine/embedded/early.go", "	return c\n}\n\n// reserving", "	if BUG { return s.cursor }; return c\n}\n\n// reserving"},
	},
	{
		"early-entry-not-written", `loss:|history:`, `nodes`,
		edit{"internal/storage/engine/embedded/early.go", "if s.isRemoved(e.offset)", "if s.isRemoved(e.offset) || BUG"},
	},
	{
		"follower-misses-subscription", `loss:|history:`, `[345] nodes`,
		insert("internal/storage/engine/embedded/follower.go", "k, err := parseKey(c.key)", "if BUG && k.kind == keySub { return nil }"),
	},
	{
		"clean-subscriber-not-recalled", `loss:|history:`, `[345] nodes`,
		edit{"internal/cluster/sessionlink/recall.go", "t.recallsTopics.Load()", "t.recallsTopics.Load() && !BUG"},
	},
	{
		"login-on-stale-replica", `revocation:`, `[345] nodes`,
		insert("internal/broker/brokerlink/replica.go", "check := f.cfg.CheckReplica", "if BUG && u.replica.Load() == nil { readIndex = 1 }"),
	},
	{
		"broker-asks-stale-replica", `revocation:`, `[345] nodes.*[12] brokers`,
		insert("internal/broker/brokerlink/replica.go", "check = r.check", "if BUG { readIndex = 1 }"),
	},
}

// bugEdits puts all bugs into one build. The environment variable BUG switches one of them on.
func bugEdits() []edit {
	edits := slices.Clone(productEdits)
	for i, b := range bugs {
		e := b.edit
		e.after = strings.ReplaceAll(e.after, "BUG", fmt.Sprintf(`(os%d.Getenv("BUG") == %q)`, i, b.name))
		edits = append(edits, e, insert(e.file, "import (", fmt.Sprintf(`os%d "os"`, i)))
	}
	return edits
}

// The edits are checked without a build, so that a change of their lines shows at once.
func TestEditsApply(t *testing.T) {
	require.OK(t, applyEdits(map[string]string{}, moduleRoot(t), bugEdits()))
}

func TestFindsBugs(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	if *bugSeeds == 0 {
		t.Skip("needs -bugs")
	}
	program := simulator(t)
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			b.search(t, program)
		})
	}
}

func (b bug) search(t *testing.T, program string) {
	runs, cpu := 0, time.Duration(0)
	for seed := *firstSeed; seed < *firstSeed+*bugSeeds; seed++ {
		if !planMatches(t, program, seed, b.plans) {
			continue
		}
		o := simulate(t, program, seed, resultsOf(t, b.name, fmt.Sprint(seed)), b.name)
		runs, cpu = runs+1, cpu+o.cpu
		if !o.failed {
			continue
		}
		if !regexp.MustCompile(b.symptom).MatchString(o.output) {
			t.Errorf("seed %d fails in another way:\n%s", seed, o.output)
			continue
		}
		t.Logf("seed %d finds it, after %d runs and %.0f s of CPU; see bin/sim/%s\n%s", seed, runs, cpu.Seconds(), b.name, o.output)
		if without := simulate(t, program, seed, resultsOf(t, b.name, "without"), ""); without.failed {
			t.Errorf("it also fails without the bug:\n%s", without.output)
		}
		return
	}
	t.Errorf("%d runs have not found it", runs)
}
