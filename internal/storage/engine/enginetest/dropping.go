package enginetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func dropOldest(c *engine.Claim) { c.DropOldest = true }

func neverRefused(m *engine.Message) { m.NeverRefused = true }

// absent creates an offline persistent session with one subscription.
func absent(t *testing.T, e engine.Engine, name, f string, opts ...func(*engine.Claim)) {
	t.Helper()
	c := claim(t, e, sid("a", name), time.Hour, opts...)
	c.subscribe(f, 1)
	c.close(time.Hour)
}

// queueOf describes the queue of a session in organisation a.
func queueOf(t *testing.T, e engine.Engine, name string) engine.Queue {
	t.Helper()
	settle(t, e)
	info, err := e.(engine.Inspector).Inspect(context.Background(), sid("a", name))
	require.OK(t, err)
	return info.Queue
}

func wantQueue(t *testing.T, e engine.Engine, name string, messages, dropped int64) {
	t.Helper()
	if q := queueOf(t, e, name); q.Messages != messages || q.Dropped != dropped {
		t.Errorf("%s has %d messages and has dropped %d, want %d and %d", name, q.Messages, q.Dropped, messages, dropped)
	}
}

// A message that cannot be refused reaches every other session once. A full queue accepts such messages up to twice its limit.
func testNeverRefused(t *testing.T, s Store) {
	e := s.Open(t)
	absent(t, e, "full", "t", queue(2))
	live, kept := claim(t, e, sid("a", "live"), 0), claim(t, e, sid("a", "kept"), time.Hour)
	live.subscribe("t", 1)
	kept.subscribe("t", 1)
	for _, p := range numbers(6) {
		publish(t, e, "a", "t", p, 1, neverRefused, retain)
	}
	wantErr(t, "publish", tryPublish(t, e, "a", "t", "ordinary", 1), engine.ErrQueueFull)
	live.wantDelivered(numbers(6)...)
	kept.wantRead(numbers(6)...)
	wantRetained(t, e, "a", "t", "t=5")
	wantQueue(t, e, "full", 4, 2)
}

func testNeverRefusedByOrg(t *testing.T, s Store) {
	e := s.Open(t)
	limit(e, "a", quota.OrgQueue, 3)
	absent(t, e, "c", "t")
	for _, p := range numbers(10) {
		publish(t, e, "a", "t", p, 1, neverRefused)
		settle(t, e)
	}
	wantQueue(t, e, "c", 6, 4)
}

// A message that is larger than a dropping queue's limit is dropped from that queue only.
func testLargerThanQueue(t *testing.T, s Store) {
	e := s.Open(t)
	absent(t, e, "small", "t", dropOldest, queueBytes(1000))
	other := claim(t, e, sid("a", "other"), time.Hour)
	other.subscribe("t", 1)
	large := strings.Repeat("x", 2000)
	publish(t, e, "a", "t", "fits", 1)
	publish(t, e, "a", "t", large, 1)
	other.wantRead("fits", large)
	wantQueue(t, e, "small", 1, 1)
}

// At the organisation's limit no publisher is refused. The longest queue drops messages, and a queue with the refusing policy loses none.
func testLongestGivesWay(t *testing.T, s Store) {
	for _, l := range []quota.Limit{quota.OrgQueue, quota.OrgQueueBytes} {
		t.Run(l.String(), func(t *testing.T) {
			e := s.Open(t)
			absent(t, e, "long", "1/t", dropOldest)
			absent(t, e, "short", "2/t", dropOldest)
			absent(t, e, "firm", "3/t")
			fill := func(topic string, n int) {
				for range n {
					publish(t, e, "a", topic, "m", 1)
				}
			}
			fill("1/t", 90)
			fill("2/t", 10)
			all := stats(t, e, "a")
			limit(e, "a", l, map[quota.Limit]int64{quota.OrgQueue: all.Queued, quota.OrgQueueBytes: all.QueuedBytes}[l])
			fill("2/t", 10)
			fill("3/t", 30)
			settle(t, e)
			long := queueOf(t, e, "long")
			if long.Messages+long.Dropped != 90 || long.Messages < 49 || long.Messages > 50 {
				t.Errorf("the longest queue has %d messages and has dropped %d, want 50 and 40", long.Messages, long.Dropped)
			}
			wantQueue(t, e, "short", 20, 0)
			wantQueue(t, e, "firm", 30, 0)

			fill("3/t", 70)
			if err := tryPublish(t, e, "a", "3/t", "m", 1); err == nil {
				t.Error("the queues that refuse have gone beyond the organisation's limit")
			}
			healthy := claim(t, e, sid("a", "healthy"), time.Hour, dropOldest)
			healthy.subscribe("4/t", 1)
			fill("4/t", 3)
			settle(t, e)
			healthy.wantRead("m", "m", "m")
			require.OK(t, e.Drop(context.Background(), auth.Principal{Org: "a"}))
		})
	}
}

// A queue knows when the first and the last of its dropped messages were published, also after a crash.
func testDropTimes(t *testing.T, s Store) {
	e := s.Open(t)
	absent(t, e, "c", "t", dropOldest, queue(3))
	began := time.Now()
	for _, p := range numbers(10) {
		publish(t, e, "a", "t", p, 1)
		time.Sleep(time.Minute)
	}
	settle(t, e)
	s.Crash(t)
	q := queueOf(t, s.Open(t), "c")
	if q.Dropped != 7 || !q.FirstDropped.Equal(began) || !q.LastDropped.Equal(began.Add(6*time.Minute)) {
		t.Errorf("%d dropped, from %v to %v; the first was published at %v", q.Dropped, q.FirstDropped, q.LastDropped, began)
	}
}
