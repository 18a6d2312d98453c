package backup

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// rollBack copies the data folder, calls meanwhile, and puts the copy back. The server must refuse
// to start with a reason, and then start as its error says.
func rollBack(t *testing.T, d *fixture.Installation, reason string, meanwhile func()) {
	t.Helper()
	d.Server.Kill()
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	fixture.Run(t, "cp", "-a", d.Dir, snapshot)
	d.Start()
	meanwhile()
	d.Server.Kill()
	require.OK(t, os.RemoveAll(d.Dir))
	require.OK(t, os.Rename(snapshot, d.Dir))

	usual := d.Args
	d.Keepmq(reason, slices.Concat([]string{"serve", "--check", "--data", d.Dir}, usual)...)
	_, err := server.Try(t, d.Dir, slices.Concat(usual, []string{"--accept-rollback", "20200101T000000Z"})...)
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Fatalf("a start from the snapshot: %v", err)
	}
	d.Args = slices.Concat(usual, strings.Fields(regexp.MustCompile(`--accept-rollback \w+`).FindString(err.Error())))
	d.Start()
	d.Keepmq("org.rollback", "audit", "list")
	if d.Alert("plain1", "storage.rollback") == "" {
		t.Error("a tenant is not told")
	}
	d.Server.Kill()
	d.Args = usual
	d.Start()
}

func TestBackupsNoticeASnapshot(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	d.Keepmq("Last backup", "backup", "create", "--to", usb)
	backUp := func() { d.Keepmq("Last backup", "backup", "create") }
	rollBack(t, d, "has used "+usb+" later", func() { // a rollback that was accepted hides no further one
		rollBack(t, d, "has used "+usb+" later", backUp)
		backUp()
	})
	backUp()

	// The original starts while a copy only exists. Once that has taken the place over, it starts only if its operator insists.
	restored := d.Restored(usb, nil)
	d.Server.Stop()
	d.Start()
	restored.Keepmq("Last backup", "backup", "create", "--take-over")
	d.Server.Stop()
	const reason = "a restored copy of this server has taken over"
	d.Keepmq(reason, slices.Concat([]string{"serve", "--check", "--data", d.Dir}, d.Args)...)
	_, err := server.Try(t, d.Dir, d.Args...)
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Fatalf("the start of the original: %v", err)
	}
	d.Args = slices.Concat(d.Args, strings.Fields(regexp.MustCompile(`--accept-rollback \w+`).FindString(err.Error())))
	d.Start()
	backUp()
	has(d, 20, "[1 2]")
}

func TestPostgreSQLNoticesASnapshot(t *testing.T) {
	t.Parallel()
	db, files := pgtest.Empty(t), &fixture.Installation{Endpoint: fixture.Endpoint{T: t}, Home: t.TempDir()}
	dsn, owner := files.File("dsn", db.DSN.Reveal()), files.File("owner", db.OwnerDSN.Reveal())
	d := newBackupFixture(t, "--config", files.File("keepmq.yaml", "store: {driver: postgres, dsn_file: "+dsn+", owner_dsn_file: "+owner+"}"))
	rollBack(t, d, "its database has seen a newer data folder", func() { d.Send(`{"n":3}`) })
	d.Send(`{"n":4}`)
	has(d, 20, "[1 2 4]")
}
