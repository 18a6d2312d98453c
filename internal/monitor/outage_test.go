package monitor_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/engine/remote/remotetest"
	"github.com/keepmq/keepmq/internal/monitor"
)

func TestEngineOutage(t *testing.T) {
	w := newWorld(t)
	host, client := remotetest.Away(t, w.engine)
	w.Service = monitor.New(monitor.Config{Engine: client, Log: slog.New(slog.DiscardHandler), Port: func() int { return 8883 }, Orgs: w.orgs, Has: w.has, Exists: w.exists})
	w.RetryAfter(time.Hour)
	remotetest.Run(t, w.Run)
	for _, a := range []monitor.Action{monitor.Connected, monitor.Disconnected} {
		w.Note(pump(a, "p1"))
		host.Recover(t)
		w.becomes("iot-2/type/pump/id/p1/mon", a.String())
		host.Down()
	}
}
