package rollout

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// checkCounts compares the counters of all rollouts with their rows.
func (w *world) checkCounts() {
	w.t.Helper()
	const q = `SELECT state FROM (SELECT rollout, state, total FROM rollout_count UNION ALL SELECT rollout, state, -1 FROM rollout_device) AS x
		GROUP BY rollout, state HAVING SUM(total) <> 0`
	wrong, err := store.Column[string](store.ForAll(w.t.Context()), w.DB, q)
	if err != nil || len(wrong) > 0 {
		w.t.Fatalf("the counts of %v are wrong: %v", wrong, err)
	}
}

// largeWorld has nine devices, and takes more than three for many.
func largeWorld(t *testing.T) *world {
	t.Parallel()
	w := newWorld(t)
	w.fleet(9)
	w.atOnce, w.batch = 3, 2
	return w
}

// drain works the backlogs off, with a restart before each batch.
func (w *world) drain() {
	w.t.Helper()
	for range 100 {
		w.restart()
		w.atOnce, w.batch = 3, 2
		progress, err := w.processBacklogs(w.t.Context())
		require.OK(w.t, err)
		if !progress {
			return
		}
	}
	w.t.Fatal("the backlog does not end")
}

func TestLargeRolloutGoesBackInBatches(t *testing.T) {
	w := largeWorld(t)
	w.start("2", Plan{Phases: "8,100%", Soak: "0s"})
	w.after(0, "running 1 [waiting:2]")
	w.polls(0, "1", "")
	w.drain()
	w.after(0, "running 1 [waiting:9]")
	for i := range 8 {
		w.installs(i, "1", "2", "")
	}
	w.after(0, "healthy:3")
	w.after(0, "healthy:6")
	w.after(0, "running 2 [healthy:8 waiting:1]")
	preview, err := w.Preview(t.Context(), w.admin, w.org, Plan{Artifact: "fw@2", Where: `id != "3"`})
	if err != nil || preview.Total != 8 || preview.Current != 7 {
		t.Errorf("the preview is %+v: %v", preview, err)
	}
	w.order(Control{Do: "back"})
	w.polls(8, "1", "")
	w.installs(0, "2", "1", "")
	w.installs(1, "2", "1", "")
	w.after(0, "rolling_back 2 [healthy:6 reverted:2 skipped:1]")

	fix, err := w.Start(t.Context(), w.admin, w.org, Plan{Artifact: "fw@3", Devices: []string{"pump:7"}})
	require.OK(t, err)
	w.drain()
	require.OK(t, w.Devices.DeleteDevice(t.Context(), w.admin, w.org, "pump", "6"))
	w.after(0, "[reverted:2 skipped:1 to_revert:5]")
	w.id = fix.ID
	if previous := w.targets()[0].Previous; previous != "1" {
		t.Errorf("a device that the rollback had not reached would go back to %q", previous)
	}
}

func TestLargeRolloutIsCancelled(t *testing.T) {
	w := largeWorld(t)
	w.start("2", Plan{})
	w.order(Control{Do: "cancel"})
	w.drain()
	w.after(0, "cancelled 1 [skipped:2]")
	w.start("2", Plan{})
	w.drain()
	w.after(0, "waiting:9")
	w.order(Control{Do: "cancel"})
	w.polls(8, "1", "")
	w.drain()
	w.after(0, "cancelled 1 [skipped:9]")
}

func TestChoiceOfOverlappingGroups(t *testing.T) {
	w, ctx := largeWorld(t), t.Context()
	for group, ids := range map[string]string{"a": "0 1 2 3 4", "b": "3 4 5 6"} {
		_, err := w.Devices.CreateGroup(ctx, w.admin, records.Group{Org: w.org, ID: group})
		require.OK(t, err)
		for id := range strings.FieldsSeq(ids) {
			require.OK(t, w.Devices.ChangeGroupDevices(ctx, w.admin, w.org, group, []records.DeviceName{{Type: "pump", ID: id}}, nil))
		}
	}
	_, err := w.Start(ctx, w.admin, w.org, Plan{Artifact: "fw@2", Groups: []string{""}})
	w.refused(err, "not found")
	plan := Plan{Artifact: "fw@2", Groups: []string{"a", "b"}, Where: `id != "0"`}
	if preview, err := w.Preview(ctx, w.admin, w.org, plan); err != nil || preview.Total != 6 {
		t.Errorf("the preview is %+v: %v", preview, err)
	}
	r, err := w.Start(ctx, w.admin, w.org, plan)
	require.OK(t, err)
	w.id = r.ID
	w.after(time.Second, "waiting:1")
	_, err = w.Start(ctx, w.admin, w.org, Plan{Artifact: "fw@3", Devices: []string{"pump:6"}})
	require.OK(t, err)
	w.drain()
	w.after(0, "running 1 [superseded:1 waiting:5]")
	w.polls(6, "1", "3")
}

func TestChoiceEndsWithItsStartersRights(t *testing.T) {
	w := largeWorld(t)
	w.start("2", Plan{})
	w.exec(`DELETE FROM member`)
	w.drain()
	w.admin.Principal.Kind = auth.System
	w.after(0, "halted 1 [waiting:2] it cannot choose")
	w.order(Control{Do: "resume"})
	w.drain()
	w.after(0, "running 1 [waiting:9]")
}
