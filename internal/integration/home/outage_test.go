package home_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/integration/home"
)

func TestEngineOutage(t *testing.T) {
	h := newHouse(t)
	h.keep("device/1", device("ann/one", "gone"))
	host, client := remotetest.Away(t, h.engine)
	k := home.New(home.Config{Roots: roots, Engine: client, Log: slog.New(slog.DiscardHandler), Orgs: h.homes})
	k.RetryAfter(time.Hour)
	remotetest.Run(t, k.Run)
	require.Eventually(t, 8*time.Second, "both first rounds have failed", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.asked >= 3
	})
	host.Up()
	h.becomes("current/ann/one/reachable", "0")
}
