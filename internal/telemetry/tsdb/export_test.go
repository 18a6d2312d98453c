package tsdb

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

type exported struct{ key, value string }

func collect(t *testing.T, records Records) (all []exported) {
	t.Helper()
	require.OK(t, records(func(k, value []byte) error {
		all = append(all, exported{string(k), string(value)})
		return nil
	}))
	return all
}

func takeSnapshot(t *testing.T, s *Store) *LocalSnapshot {
	t.Helper()
	snapshot, err := s.Snapshot()
	require.OK(t, err)
	t.Cleanup(func() { require.OK(t, snapshot.Close()) })
	return snapshot.(*LocalSnapshot)
}

// A changingHistory has channels that report at different rates, and changes in every way that a history can.
type changingHistory struct {
	*Store
	t      *testing.T
	random *rand.Rand
	now    int64
}

func (h *changingHistory) name(i int) Name { return Name{fmt.Sprint("t:", i), "c"} }

// passDay adds a day of readings to each channel.
func (h *changingHistory) passDay() {
	var batch []Reading
	for i, n := range []int64{3, 300, 700, 6000} { // the last fills its head
		for k := range n {
			batch = append(batch, Reading{Name: h.name(i), Time: h.now + k*(day/n), Nanos: int32(i % 2), Value: float64(h.random.IntN(9))})
		}
	}
	h.now += day
	_, err := h.Append(h.t.Context(), "a", batch, nil)
	require.OK(h.t, err)
}

func (h *changingHistory) change() {
	ctx := h.t.Context()
	switch h.random.IntN(14) {
	case 0, 1:
		late := Reading{Name: h.name(h.random.IntN(4)), Time: h.now - h.random.Int64N(20*day), Value: 77}
		_, err := h.Append(ctx, "a", []Reading{late}, nil)
		require.OK(h.t, err)
	case 2, 3:
		require.OK(h.t, h.Expire(ctx, "a", Retention{Raw: 12, Minutes: 14, Hours: 16, Days: 30}, time.UnixMilli(h.now)))
	case 4:
		require.OK(h.t, h.Delete(ctx, "a", h.name(h.random.IntN(4))))
	default:
		h.passDay()
	}
	if h.random.IntN(4) > 0 {
		require.OK(h.t, h.Flush(ctx, "a"))
	}
}

// inExportOrder returns all that is stored, sorted as Export documents it.
func inExportOrder(t *testing.T, s *LocalSnapshot) []exported {
	it, err := s.newIter("a")
	require.OK(t, err)
	var all []exported
	for it.First(); it.Valid(); it.Next() {
		if !isIndexKey("a", it.Key()) {
			all = append(all, exported{string(it.Key()), string(it.Value())})
		}
	}
	require.OK(t, it.Close())
	section := map[string]int64{}
	for i, r := range all {
		switch k := []byte(r.key); {
		case kindOfKey(k) != keyBlock:
			section[r.key] = -1
		case i+1 < len(all) && bytes.HasPrefix([]byte(all[i+1].key), tierOf("a", k)):
			section[r.key] = dayOf("a", k)
		default:
			section[r.key] = endOfTime
		}
	}
	slices.SortStableFunc(all, func(a, b exported) int { return cmp.Compare(section[a.key], section[b.key]) })
	return all
}

func TestExportResumesAfterAnyKey(t *testing.T) {
	h := &changingHistory{open(t, vfs.NewMem()), t, rand.New(rand.NewPCG(1, 1)), 100 * day}
	for range 40 {
		h.change()
	}
	s := takeSnapshot(t, h.Store)
	want := inExportOrder(t, s)
	if got := collect(t, s.Export("a")); !slices.Equal(got, want) || len(want) < 30 {
		t.Fatalf("the export has %d records, which differ from the %d that are stored", len(got), len(want))
	}
	for i, r := range want {
		if got := collect(t, s.ExportAfter("a", []byte(r.key))); !slices.Equal(got, want[i+1:]) {
			t.Fatalf("after record %d come %d records, which differ from the last %d", i, len(got), len(want[i+1:]))
		}
	}
}

// If a version stayed the same although its records changed, a backup would lack them.
func TestEqualVersionsMeanEqualRecords(t *testing.T) {
	for seed := range uint64(3) {
		h := &changingHistory{open(t, vfs.NewMem()), t, rand.New(rand.NewPCG(seed, 2)), 100 * day}
		earlier, reused := takeSnapshot(t, h.Store), 0
		for range 40 {
			h.change()
			later := takeSnapshot(t, h.Store)
			reused += compareVersions(t, earlier, later)
			earlier = later
		}
		if reused < 500 {
			t.Errorf("seed %d: only %d ranges kept their version", seed, reused)
		}
	}
}

// compareVersions checks each two neighbours in the earlier export, and returns how many kept their version.
func compareVersions(t *testing.T, earlier, later *LocalSnapshot) (kept int) {
	was, is := collect(t, earlier.Export("a")), collect(t, later.Export("a"))
	for i := 1; i < len(was); i++ {
		after, through := []byte(was[i-1].key), []byte(was[i].key)
		old, err := earlier.Version("a", after, through)
		require.OK(t, err)
		current, err := later.Version("a", after, through)
		require.OK(t, err)
		if old == nil || !bytes.Equal(old, current) {
			continue
		}
		kept++
		at := slices.IndexFunc(is, func(r exported) bool { return r.key == was[i-1].key })
		if at < 0 || is[at+1] != was[i] {
			t.Fatalf("record %d has changed, but not its version", i)
		}
	}
	return kept
}

func TestImportChangesAllVersions(t *testing.T) {
	h := &changingHistory{open(t, vfs.NewMem()), t, rand.New(rand.NewPCG(1, 3)), 100 * day}
	h.passDay()
	h.passDay()
	earlier := takeSnapshot(t, h.Store)
	if compareVersions(t, earlier, takeSnapshot(t, h.Store)) == 0 {
		t.Fatal("nothing has a version")
	}
	require.OK(t, h.Import(t.Context(), "a", earlier.Export("a")))
	if kept := compareVersions(t, earlier, takeSnapshot(t, h.Store)); kept != 0 {
		t.Errorf("%d ranges kept their version", kept)
	}
}
