package node

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestOldRequestToRecoverIsIgnored(t *testing.T) {
	f := &folder{path: t.TempDir()}
	require.OK(t, f.write(recoverFile, nil, 0o600))
	written := time.Now().Add(-recoverRequestLife - time.Minute)
	require.OK(t, os.Chtimes(f.join(recoverFile), written, written))
	var log strings.Builder
	require.OK(t, recoverIfRequested(f.path, slog.New(slog.NewTextHandler(&log, nil))))
	if !strings.Contains(log.String(), "has expired") || !f.lacks(recoverFile) {
		t.Errorf("the request was carried out or kept; the log has: %s", &log)
	}
}
