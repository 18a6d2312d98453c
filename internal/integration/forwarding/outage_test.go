package forwarding

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestEngineOutage(t *testing.T) {
	w := start(t)
	c := w.connect()
	w.stop()
	host, client := remotetest.Away(t, w.engine)
	w.Runner = delivery.New(delivery.Config{DB: w.db, Engine: client, Ring: w.ring, Log: w.Log})
	w.Service = New(w.Config)
	remotetest.Run(t, w.Runner.Run)
	for sent := range uint64(2) {
		w.publish(ours, "iot-2/type/pump/id/p/evt/e/fmt/json", "1", 1)
		host.Recover(t)
		host.Await(t, "the queue is empty", auth.Principal{Org: ours}, func(s engine.Stats) bool { return s.Queued == 0 })
		if got := w.State(t.Context(), ours, c.ID); got.Sent != sent+1 || got.Lost != 0 || got.Error != "" {
			t.Errorf("state %+v", got)
		}
		host.Down()
	}
	require.OK(t, w.DeleteConnector(t.Context(), root, ours, c.ID))
	host.Recover(t)
	host.Await(t, "the session ends", auth.Principal{Org: ours}, func(s engine.Stats) bool { return s.Sessions == 0 })
}
