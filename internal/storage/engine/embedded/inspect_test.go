package embedded_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

func TestInspectFindsOldestMessage(t *testing.T) {
	var clock atomic.Int64
	start := time.Now().Unix()
	clock.Store(start)
	o := options(vfs.NewMem())
	o.Now = func() time.Time { return time.Unix(clock.Load(), 0) }
	e, err := embedded.Open(t.Context(), o)
	require.OK(t, err)
	s := claim(t, e, "slow", time.Hour, &quiet{})
	subscribe(t, s, "#", 1)
	for range 4 {
		clock.Add(1)
		require.OK(t, publishWait(e, msg(t, "t", "x", 1)))
	}
	_, err = s.Read(t.Context(), 0, make([]engine.Entry, 0, 4))
	require.OK(t, err)
	s.Ack(1)
	s.Ack(3)
	require.OK(t, s.Close(t.Context(), engine.Close{Expiry: time.Hour}))
	require.OK(t, e.Close())

	e = open(t, o)
	info, err := e.Inspect(t.Context(), id("slow"))
	require.OK(t, err)
	if info.Oldest.Unix() != start+2 || info.Queue.Messages != 2 || len(info.Subscriptions) != 1 {
		t.Errorf("after a restart: %+v", info)
	}
}

func TestListingSubscribersBlocksNothing(t *testing.T) {
	e := open(t, options(vfs.NewMem()))
	subscribe(t, claim(t, e, "first", time.Hour, &quiet{}), "#", 1)
	m := msg(t, "t", "x", 1)
	listed := 0
	for _, err := range e.Subscribers(t.Context(), "a", m.Topic) {
		require.OK(t, err)
		listed++
		subscribe(t, claim(t, e, "second", time.Hour, &quiet{}), "#", 1)
		require.OK(t, publishWait(e, m))
	}
	if listed != 1 {
		t.Errorf("listed %d subscribers", listed)
	}
}

func TestEachQueueInSeveralSteps(t *testing.T) {
	const sessions = 4100
	e := open(t, options(vfs.NewMem()))
	for i := range sessions {
		claim(t, e, strconv.Itoa(i), time.Hour, &quiet{})
	}
	calls, seen := 0, map[uint64]bool{}
	require.OK(t, e.EachQueue(t.Context(), "a", func(q engine.Queue) {
		calls++
		seen[q.ID] = true
	}))
	if calls != sessions || len(seen) != sessions {
		t.Errorf("%d calls for %d queues", calls, len(seen))
	}
}

func BenchmarkSubscribers(b *testing.B) {
	e := open(b, options(vfs.NewMem()))
	for i := range 100_000 {
		subscribe(b, claim(b, e, strconv.Itoa(i), 0, &quiet{}), "#", 1)
	}
	name := msg(b, "t", "", 0).Topic
	before := processorTime(b)
	for b.Loop() {
		for _, err := range e.Subscribers(b.Context(), "a", name) {
			require.OK(b, err)
		}
	}
	reportProcessorTime(b, before)
}
