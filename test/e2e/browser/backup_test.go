package browser

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestBackupsPage(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api := s.SignIn()
	key, err := age.GenerateX25519Identity()
	require.OK(t, err)
	api.Call(http.MethodPost, "/backups/key", map[string]string{"recipient": key.Recipient().String()}, nil)
	for _, failure := range []string{"", "<b>a chunk is damaged"} {
		place := map[string]string{"address": onAnotherDisk(t)}
		var job struct {
			ID   string
			Done bool
		}
		api.Call(http.MethodPost, "/backups", map[string]any{"to": place}, &job)
		for tick, left := time.Tick(50*time.Millisecond), 1200; !job.Done && left > 0; left-- {
			<-tick
			api.Call(http.MethodGet, "/backups/jobs/"+job.ID, nil, &job)
		}
		place["error"] = failure
		api.Call(http.MethodPost, "/backups/drills", place, nil)
	}
	compare(t, run(t, s, "backup.mjs", map[string]any{}), map[string]string{
		"states":   `["Up to date","Needs attention"]`,
		"reason":   `1`,
		"forever":  `1`,
		"too wide": `false`,
	})
}

// The key that the browser downloads restores the backup that the console has made.
func TestBackupSetup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := server.Start(t, filepath.Join(dir, "data"))
	key, place := filepath.Join(dir, "key.txt"), onAnotherDisk(t)
	compare(t, run(t, s, "backup_setup.mjs", map[string]any{"key": key, "place": place}), map[string]string{
		"wrong":      `["address"]`,
		"done":       `["Set up backups"]`,
		"complaints": `[]`,
	})
	restore := exec.CommandContext(t.Context(), server.Program(t), "restore", "--from", place, "--identity", key, "--data", filepath.Join(dir, "restored"))
	if out, err := restore.CombinedOutput(); err != nil {
		t.Errorf("restore: %v: %s", err, out)
	}
}

// onAnotherDisk returns a new folder that does not share a file system with the server's data, which would need attention too.
func onAnotherDisk(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "keepmq-backups")
	require.OK(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
