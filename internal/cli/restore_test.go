package cli

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"testing"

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
