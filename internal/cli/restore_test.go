package cli

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestHangUpEndsTheContext(t *testing.T) {
	if runtime.GOOS == "windows" || signal.Ignored(syscall.SIGHUP) {
		t.Skip("this process gets no SIGHUP")
	}
	ctx, stop := untilHangUp(t.Context())
	defer stop()
	self, err := os.FindProcess(os.Getpid())
	require.OK(t, err)
	require.OK(t, self.Signal(syscall.SIGHUP))
	<-ctx.Done()
}

func TestPrintedTimeChoosesItsBackup(t *testing.T) {
	t.Parallel()
	taken := time.Date(2026, 5, 1, 19, 17, 42, 0, time.Local)
	for text, includes := range map[string]bool{
		day(taken):            true,
		"2026-05-01T19:17":    true,
		"2026-05-01 19:16":    false,
		"2026-05-01 19:17:00": false,
		"2026-05-01":          false,
	} {
		at, err := parseBackupTime(text, taken)
		require.OK(t, err)
		if taken.After(at) == includes {
			t.Errorf("--at %s means %v", text, at)
		}
	}
}
