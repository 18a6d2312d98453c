package backup

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

func (in *installation) rotate() {
	service := keys.New(keys.Config{DB: in.DB, Ring: in.Ring, Log: in.Log, MayTakeKeys: in.Registry.People.MayTakeKeys})
	_, err := service.Rotate(in.t.Context(), in.admin)
	require.OK(in.t, err)
}

func TestOrganisationRestoresFromBeforeARotation(t *testing.T) {
	in := newInstallation(t)
	org := in.newOrg("Plant")
	in.addPump(org, "a", 0)
	in.backUp()
	in.rotate()
	in.addPump(org, "b", 1)
	require.OK(t, in.finish(in.RestoreOrg(t.Context(), in.admin, in.restoreOf(org))))
	in.expectPumps(org, "a")
	if info, err := in.Ring.Info(t.Context(), org); info.Generations != 2 {
		t.Errorf("the restore has undone the rotation: %+v, %v", info, err)
	}
}

// A server that was itself restored from an earlier backup lacks the master key of a later one.
func TestBackupFromAfterAMissedRotationOpens(t *testing.T) {
	in := newInstallation(t)
	org := in.newOrg("Plant")
	earlier, err := keyring.Open(t.Context(), in.Dir, in.DB)
	require.OK(t, err)
	in.rotate()
	in.backUp()
	src, err := in.unlock(in.operator)
	require.OK(t, err)
	state, err := src.LoadState(t.Context(), filepath.Join(t.TempDir(), "state.db"))
	require.OK(t, err)
	defer state.Close()
	restored := &Service{Config: Config{Stores: Stores{Ring: earlier}}}
	ring, err := restored.openRing(t.Context(), src, state)
	require.OK(t, err)
	_, err = ring.Sealer(t.Context(), org)
	require.OK(t, err)
}
