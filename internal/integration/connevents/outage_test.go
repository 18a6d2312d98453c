package connevents_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/integration/connevents"
)

func TestEngineOutage(t *testing.T) {
	w := newWorld(t)
	host, client := remotetest.Away(t, w.engine)
	w.Service = connevents.New(connevents.Config{
		Engine: client,
		Log:    slog.New(slog.DiscardHandler),
		Port:   func() int { return 8883 },
		Orgs:   w.orgs,
		Has:    w.has,
		Exists: w.exists,
	})
	w.RetryAfter(time.Hour)
	remotetest.Run(t, w.Run)
	for _, a := range []connevents.Action{connevents.Connected, connevents.Disconnected} {
		w.Note(pump(a, "p1"))
		host.Recover(t)
		w.becomes("iot-2/type/pump/id/p1/mon", a.String())
		host.Down()
	}
}
