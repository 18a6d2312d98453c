package partition

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Each of two groups has followed a change of layout to a point of its own.
func TestAlignLayouts(t *testing.T) {
	const before, paused, copied, done = 0, 1, 2, 3
	r := newRig(t, 2, 1)
	connect(r, claimOf("a"), "#")
	fill(r)
	var disks []*vfs.MemFS
	save := func() { disks = append(disks, r.fs.CrashClone(vfs.CrashCloneCfg{})) }
	save()
	r.below.steps.Store(4)
	if err := r.Repartition(t.Context(), testOrg, 4, siteKey); !errors.Is(err, errCrash) {
		t.Fatal(err)
	}
	save()
	r.crash()
	r.Copied = func(context.Context) error {
		save()
		return nil
	}
	require.Value(0, r.Repartition(t.Context(), testOrg, 4, siteKey))
	save()

	for _, points := range [][2]int{
		{before, before}, {before, paused}, {paused, before}, {before, copied}, {copied, before}, {copied, done}, {done, copied}, {done, done},
		{before, done}, {done, before},
	} {
		r.close()
		r.fs = vfs.NewCrashableMem()
		for group, point := range points {
			require.Value(vfs.Clone(disks[point], r.fs, strconv.Itoa(group), strconv.Itoa(group)))
		}
		r.open()
		require.Value(0, r.AlignLayouts(t.Context(), testOrg, require.Value(r.Loads(t.Context()))))
		waited := max(points[0], points[1]) < done || min(points[0], points[1]) >= copied // as Copied lets a cluster do
		c := connect(r, claimOf("a"))
		if s := r.stats(); waited && (!c.Present || s.Retained != 20 || len(c.read(50)) != 20) {
			t.Errorf("from %v: %+v", points, s)
		}
		fill(r) // every partition takes messages
	}
}
