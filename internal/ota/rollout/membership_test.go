package rollout

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (w *world) deletes(ids ...string) {
	for _, id := range ids {
		require.OK(w.t, w.Devices.DeleteDevice(w.t.Context(), w.admin, w.org, "pump", id))
	}
}

// hawkBit's thresholds went on counting deleted devices (pull request 328), and so did Mender's status (deployments, pull request 435).
func TestDeletedDevicesHoldUpNoPhase(t *testing.T) {
	w := largeWorld(t)
	w.start("2", Plan{Phases: "1,50%,100%", Soak: "0s"})
	w.drain()
	w.after(0, "running 1 [waiting:9]")
	w.polls(0, "1", "2")
	w.deletes("0")
	w.after(0, "running 1 [waiting:8]")
	w.installs(1, "1", "2", "")
	w.after(0, "running 2 [healthy:1 waiting:7]")
	w.polls(2, "1", "2")
	w.deletes("2", "3", "4", "5", "6", "7", "8")
	w.after(0, "done")
}

// hawkBit's rollouts could stay in "creating" with empty groups (issue 1770).
func TestRolloutEndsIfItsDevicesVanishDuringTheChoice(t *testing.T) {
	w := largeWorld(t)
	w.start("2", Plan{})
	w.deletes("0", "1", "2", "3", "4", "5", "6", "7", "8")
	w.drain()
	w.after(0, "done")
}

func TestGroupDeletedDuringTheChoiceHalts(t *testing.T) {
	w, ctx := largeWorld(t), t.Context()
	_, err := w.Devices.CreateGroup(ctx, w.admin, records.Group{Org: w.org, ID: "north", Where: `type = "pump"`})
	require.OK(t, err)
	r, err := w.Start(ctx, w.admin, w.org, Plan{Artifact: "fw@2", Groups: []string{"north"}})
	require.OK(t, err)
	w.id = r.ID
	require.OK(t, w.Devices.DeleteGroup(ctx, w.admin, w.org, "north"))
	w.drain()
	w.after(0, "halted 1 [waiting:2] it cannot choose")
	w.polls(0, "1", "")
}

func TestConditionChangedDuringTheChoiceHalts(t *testing.T) {
	w, ctx := largeWorld(t), t.Context()
	_, err := w.Devices.CreateGroup(ctx, w.admin, records.Group{Org: w.org, ID: "north", Where: `id != "8"`})
	require.OK(t, err)
	r, err := w.Start(ctx, w.admin, w.org, Plan{Artifact: "fw@2", Groups: []string{"north"}})
	require.OK(t, err)
	w.id = r.ID
	require.OK(t, w.Devices.SetGroupCondition(ctx, w.admin, w.org, "north", `type = "pump"`))
	w.drain()
	w.after(0, "halted 1 [waiting:2] it cannot choose")
	w.order(Control{Do: "resume"})
	w.drain()
	w.after(0, "running 1 [waiting:9]")
}
