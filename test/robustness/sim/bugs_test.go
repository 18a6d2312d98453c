//go:build linux

package sim

import (
	"flag"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

var bugSeeds = flag.Uint64("bugs", 0, "how many seeds TestFindsBugs may try for each bug")

// bugs are put back one at a time, to show that the simulator finds them. KeepMQ has had all but the first.
var bugs = []struct {
	name    string
	symptom string // a pattern for the output
	plan    string // a pattern for the plans that can show it; other seeds are skipped
	edit    edit
}{
	{
		"log-not-synced", `loss:|history:|has stopped by itself`, `blackout|power-cut`,
		edit{"internal/cluster/raftlog/raftlog.go", "return l.file.SyncData()", "if at > 0 { return nil }; return l.file.SyncData()"},
	},
	{
		"data-folder-not-synced", `has stopped by itself`, `blackout|power-cut`,
		edit{"internal/server/node/folder.go", "syncParents(f.path)", ""},
	},
	{
		"promotion-on-one-node", `loss:|history:`, `3 in the standby.*interrupted-promotion`,
		edit{"internal/cluster/region_promise.go", "c.collectPromises(ctx, before, next.Promotion)", "error(nil)"},
	},
	{
		"primary-from-snapshot", `rollback:|loss:`, `primary-snapshot`,
		edit{"internal/cluster/rollback.go", "found != group.NoRollback", "false"},
	},
	{
		"will-lost-by-refused-connect", `will: .* is lost`, ``,
		edit{"internal/broker/will_keeper.go", "&& mayStillFail(claimed)", "&& false"},
	},
	{
		"identifier-kept-by-promotion", `loss:`, `disaster|interrupted-promotion|primary-snapshot`,
		edit{"internal/storage/engine/embedded/rollback.go", "l.noteRollback(o.(*org))", "_ = o"},
	},
}

// The edits are checked without a build, so that a change of their lines shows at once.
func TestEditsApply(t *testing.T) {
	for _, bug := range bugs {
		must(t, applyEdits(map[string]string{}, moduleRoot(t), append(slices.Clone(productEdits), bug.edit)))
	}
}

func TestFindsBugs(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	if *bugSeeds == 0 {
		t.Skip("needs -bugs, and a build for each")
	}
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			program := filepath.Join(t.TempDir(), "simulator")
			build(t, program, append(slices.Clone(productEdits), bug.edit)...)
			runs, cpu := 0, time.Duration(0)
			for seed := *firstSeed; seed < *firstSeed+*bugSeeds; seed++ {
				o := simulate(t, program, seed, resultsOf(t, bug.name), bug.plan)
				if o.output == "" {
					continue
				}
				runs, cpu = runs+1, cpu+o.cpu
				if o.failed && regexp.MustCompile(bug.symptom).MatchString(o.output) {
					t.Logf("seed %d finds it, after %d runs and %.0f s of CPU:\n%s", seed, runs, cpu.Seconds(), o.output)
					return
				}
				if o.failed {
					t.Logf("seed %d fails in another way:\n%s", seed, o.output)
				}
			}
			t.Errorf("%d runs have not found it", runs)
		})
	}
}
