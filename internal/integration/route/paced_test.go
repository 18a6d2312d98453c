package route

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A pacedEngine passes on whether each publication is paced.
type pacedEngine struct {
	engine.Engine
	paced chan bool
}

func (e pacedEngine) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	e.paced <- m.Paced
	e.Engine.Publish(ctx, m, done)
}

// A route that keeps up causes no syncs of its own, and one with a backlog waits for nobody's.
func TestOnlyTheEndOfABacklogIsPaced(t *testing.T) {
	f := start(t)
	const rest = 3
	total := topicKind.BatchMessages + rest
	e := pacedEngine{f.engine, make(chan bool, total)}
	f.stop()
	c := f.cfg
	c.Engine = e
	f.run(c)
	f.create("out", Spec{From: "site/#", To: "topic:end"})
	f.setPaused(true)
	for i := range total {
		f.publish(meter1, strconv.Itoa(i))
	}
	f.setPaused(false)
	f.await("out", func(s delivery.Status) bool { return s.Delivered == uint64(total) })
	var paced []bool
	for range total {
		paced = append(paced, <-e.paced)
	}
	if first := slices.Index(paced, true); first != total-rest || slices.Contains(paced[total-rest:], false) {
		t.Errorf("the first paced message is number %d, and the last ones are %v", first, paced[total-rest:])
	}
}
