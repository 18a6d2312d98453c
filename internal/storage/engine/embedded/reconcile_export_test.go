package embedded_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// Whichever run of an export is lost, the rest imports, and all of it can be read.
func TestRepairOfAnExport(t *testing.T) {
	ctx, r := t.Context(), rand.New(rand.NewPCG(*damageSeed, 7))
	check := func(e *embedded.Engine, use func(engine.StoreSnapshot)) int64 {
		snapshot, resume, err := e.Snapshot()
		require.OK(t, err)
		resume()
		defer snapshot.Close()
		use(snapshot)
		queued, retained, err := snapshot.Check(ctx, "a")
		require.OK(t, err)
		return queued + retained
	}
	original, err := embedded.Open(ctx, options(newSpecimen(t, r).fs))
	require.OK(t, err)
	defer original.Close()
	var export [][2][]byte
	whole := check(original, func(s engine.StoreSnapshot) {
		require.OK(t, s.Export(ctx, "a")(func(k, v []byte) error {
			export = append(export, [2][]byte{bytes.Clone(k), bytes.Clone(v)})
			return nil
		}))
	})
	for round := range 1 + 4**damagePlaces {
		first := r.IntN(len(export)) * min(round/2, 1) // the first two rounds lose nothing, and the start
		end := first + min(round, 1)*(1+r.IntN(len(export)/8))
		damaged := func(add func(k, v []byte) error) error {
			for i, record := range export {
				if i < first || i >= end {
					require.OK(t, add(record[0], record[1]))
				}
			}
			return nil
		}
		e, err := embedded.Open(ctx, options(vfs.NewMem()))
		require.OK(t, err)
		_, err = embedded.ReconcileExport(ctx, t.TempDir(), "a", damaged, func(records engine.Records) error {
			return e.Import(ctx, "a", records, func() error { return nil })
		})
		require.OK(t, err)
		if left := check(e, func(engine.StoreSnapshot) {}); left == 0 || left > whole || round == 0 && left != whole {
			t.Errorf("without records %d to %d, %d of %d messages are left", first, end, left, whole)
		}
		require.OK(t, e.Close())
	}
}

// With the Outline, the loss of all the records that it repeats costs no message.
func TestOutlineKeepsQueues(t *testing.T) {
	ctx := t.Context()
	original, err := embedded.Open(ctx, options(newSpecimen(t, rand.New(rand.NewPCG(*damageSeed, 7))).fs))
	require.OK(t, err)
	defer original.Close()
	before, resume, err := original.Snapshot()
	require.OK(t, err)
	resume()
	defer before.Close()
	outline := before.Outline(ctx, "a")
	damaged := func(add func(k, v []byte) error) error {
		require.OK(t, outline(add))
		return before.Export(ctx, "a")(func(k, v []byte) error {
			if !bytes.ContainsAny(k[1:2], "mqr") { // all but shared, queued and retained messages
				return nil
			}
			return add(k, v)
		})
	}
	e, err := embedded.Open(ctx, options(vfs.NewMem()))
	require.OK(t, err)
	defer e.Close()
	_, err = embedded.ReconcileExport(ctx, t.TempDir(), "a", damaged, func(records engine.Records) error {
		return e.Import(ctx, "a", records, func() error { return nil })
	})
	require.OK(t, err)
	after, resume, err := e.Snapshot()
	require.OK(t, err)
	resume()
	defer after.Close()
	wantQueued, wantRetained, err := before.Check(ctx, "a")
	require.OK(t, err)
	queued, retained, err := after.Check(ctx, "a")
	require.OK(t, err)
	if queued == 0 || queued != wantQueued || retained != wantRetained {
		t.Errorf("%d of %d queued and %d of %d retained messages are left", queued, wantQueued, retained, wantRetained)
	}
}
