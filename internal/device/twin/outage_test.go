package twin

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestEngineOutage(t *testing.T) {
	w := start(t)
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	w.activate(ours)
	w.stop()
	host, client := remotetest.Away(t, w.engine)
	w.Engine = client
	w.Service = New(w.Config)
	remotetest.Run(t, w.Run)
	for n := 1; n <= 2; n++ {
		w.send(ours, "d", "e", `{"t":1}`, 1)
		host.Recover(t)
		w.becomes(ours, "d", x.logical, fmt.Sprintf(`{"count":%d,"last":[],"temperature":0}`, n))
		host.Down()
	}
	must(t, w.Deactivate(t.Context(), root, ours, Target{Type: "t"}))
	host.Recover(t)
	host.Await(t, "the session ends", self(ours), func(s engine.Stats) bool { return s.Sessions == 0 })
}

func TestNoticesOutlastAnOutage(t *testing.T) {
	w := start(t)
	host, client := remotetest.Away(t, w.engine)
	f, done := &feed{s: New(Config{Engine: client, Log: w.Log}), org: ours}, make(chan error)
	go func() { done <- f.tell(t.Context(), []notice{{topic: "trigger"}}) }()
	host.Recover(t)
	must(t, <-done)
	if got := w.heard(); len(got) != 1 {
		t.Errorf("heard %q", got)
	}
}
