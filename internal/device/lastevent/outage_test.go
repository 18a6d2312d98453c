package lastevent

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

func TestEngineOutage(t *testing.T) {
	w := start(t)
	require.OK(t, w.Choose(t.Context(), root, ours, Choice{Kept: true, Days: 1}))
	host, client := remotetest.Away(t, w.Engine.(*partition.Local))
	w.Engine, w.Now = client, time.Now
	remotetest.Run(t, w.Run)
	for _, event := range []string{"a", "b"} {
		host.Recover(t)
		host.Await(t, "it subscribes", auth.Principal{Org: ours}, func(s engine.Stats) bool { return s.Subscriptions == 1 })
		require.Eventually(t, 8*time.Second, "it has the feed", func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.feeds[ours] != nil && w.feeds[ours].consumer.Lost() == nil
		})
		w.send(t, ours, event, "1")
		host.Down()
	}
	require.Eventually(t, 8*time.Second, "both events are written", func() bool { return w.events(t, ours) == "a=1 b=1 " })
}
