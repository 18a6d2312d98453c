package enginetest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// worker claims a session with an owner of its own, and joins the organisation's group g on jobs/+.
func worker(t *testing.T, e engine.Engine, name string, expiry time.Duration, opts ...func(*engine.Claim)) *client {
	t.Helper()
	c := claim(t, e, sid("a", name), expiry, opts...)
	c.describe(engine.Recipient{OrgGroups: true, Window: 100})
	c.subscribe("jobs/+", 2, inGroup("g"))
	return c
}

func publishJobs(t *testing.T, e engine.Engine, qos byte, payloads ...string) {
	t.Helper()
	for _, p := range payloads {
		publish(t, e, "a", "jobs/x", p, qos)
	}
}

// eachKindOfPair runs a test with each combination of a member with and without a queue.
func eachKindOfPair(t *testing.T, s Store, run func(t *testing.T, e engine.Engine, first, second time.Duration)) {
	for _, first := range []time.Duration{0, time.Hour} {
		for _, second := range []time.Duration{0, time.Hour} {
			t.Run(fmt.Sprint(first, " and ", second), func(t *testing.T) {
				e := s.Open(t)
				run(t, e, first, second)
				// Dropping only the members would hand their jobs on, and those could reach the next pair.
				require.OK(t, e.Drop(context.Background(), auth.Principal{Org: "a"}))
			})
		}
	}
}

// Its name and filter identify a group, whoever owns the members, also after a crash. Each organisation has its own groups.
func testSharedAcrossOwners(t *testing.T, s Store) {
	e := s.Open(t)
	foreign := claim(t, e, sid("b", "first"), time.Hour)
	foreign.describe(engine.Recipient{OrgGroups: true})
	foreign.subscribe("jobs/+", 1, inGroup("g"))
	worker(t, e, "first", time.Hour)
	worker(t, e, "second", time.Hour)
	s.Crash(t)
	e = s.Open(t)
	publishJobs(t, e, 1, numbers(10)...)
	for _, name := range []string{"first", "second"} {
		if got := len(claim(t, e, sid("a", name), time.Hour).read()); got != 5 {
			t.Errorf("%s has got %d of 10 jobs", name, got)
		}
	}
	claim(t, e, foreign.id, time.Hour).wantRead()
}

// A session that shares only with its owner, as all of earlier releases do, joins the organisation's group when it is told.
func testSharedRegrouped(t *testing.T, s Store) {
	e := s.Open(t)
	old := claim(t, e, sid("a", "old"), time.Hour)
	old.subscribe("jobs/+", 1, inGroup("g"))
	other := worker(t, e, "other", time.Hour)
	publishJobs(t, e, 1, "before")
	old.wantAll("before")
	other.wantAll("before")
	old.describe(engine.Recipient{OrgGroups: true})
	publishJobs(t, e, 1, "1", "2", "3", "4")
	if a, b := len(old.read()), len(other.read()); a != 2 || b != 2 {
		t.Errorf("the members have got %d and %d of 4 jobs", a, b)
	}
}

func testSharedRights(t *testing.T, s Store) {
	eachKindOfPair(t, s, func(t *testing.T, e engine.Engine, first, second time.Duration) {
		limited, other := worker(t, e, "first", first), worker(t, e, "second", second)
		limited.describe(engine.Recipient{OrgGroups: true, Window: 100, Rights: mayReceive(t, "jobs/own")})
		for qos := range byte(3) {
			publishJobs(t, e, qos, numbers(4)...)
			other.wantAll(numbers(4)...)
		}
		limited.wantDelivered()
		limited.wantRead()
	})
}

// When a member loses the right to its pending messages, they go to another member, even if it keeps reading.
func testSharedRightTaken(t *testing.T, s Store) {
	e := s.Open(t)
	for _, pair := range [][2]time.Duration{{0, 0}, {0, time.Hour}, {time.Hour, 0}, {time.Hour, time.Hour}} {
		first, second := pair[0], pair[1]
		limited := worker(t, e, "first", first)
		publishJobs(t, e, 1, numbers(5)...)
		other := worker(t, e, "second", second)
		limited.describe(engine.Recipient{OrgGroups: true, Window: 100, Rights: mayReceive(t, "jobs/own")})
		limited.wantRead()
		other.wantAll(numbers(5)...)
		awaitQueued(t, e, "a", 0)
		limited.close(0)
		other.close(0)
	}
}

// When a session ends, the other members get exactly its unacknowledged messages. The filter has a
// wildcard (emqx/emqx 9094), and the session may be clean (eclipse-mosquitto/mosquitto 2662).
func testSharedHandover(t *testing.T, s Store) {
	eachKindOfPair(t, s, func(t *testing.T, e engine.Engine, first, second time.Duration) {
		dying := worker(t, e, "first", first)
		dying.subscribe("jobs/own", 1)
		bystander := claim(t, e, sid("a", "bystander"), 0)
		bystander.subscribe("jobs/x", 1)
		publishJobs(t, e, 1, "done")
		dying.wantAll("done")
		publishJobs(t, e, 1, numbers(30)...)
		dying.take()
		dying.read()
		heir := worker(t, e, "second", second)
		heir.describe(engine.Recipient{OrgGroups: true, Window: 100, Rights: mayReceive(t, "jobs/x", "other")})
		publish(t, e, "a", "jobs/own", "private", 1)
		dying.close(0)
		heir.wantAll(numbers(30)...)
		if got := len(bystander.take()); got != 31 {
			t.Errorf("a subscriber outside the group has got %d messages, want 31", got)
		}
	})
}

// Of the messages with QoS 2, only those that were never sent go to another member [MQTT-4.8.2-5].
func testSharedHandoverQoS2(t *testing.T, s Store) {
	eachKindOfPair(t, s, func(t *testing.T, e engine.Engine, first, second time.Duration) {
		dying := worker(t, e, "first", first)
		publishJobs(t, e, 2, "sent")
		end := engine.Close{ListsSent: true}
		for _, d := range dying.take() {
			end.Sent = append(end.Sent, d.Ticket)
		}
		dying.read()
		publishJobs(t, e, 2, "waiting")
		heir := worker(t, e, "second", second)
		require.OK(t, dying.session.Close(context.Background(), end))
		heir.wantAll("waiting")
	})
}

// A long backlog reaches a member without a queue only as fast as it acknowledges.
func testSharedHandoverPaced(t *testing.T, s Store) {
	e := s.Open(t)
	worker(t, e, "absent", time.Hour).close(time.Hour)
	publishJobs(t, e, 1, numbers(700)...)
	heir := worker(t, e, "heir", 0)
	require.OK(t, e.Drop(context.Background(), sid("a", "absent").Owner))
	select {
	case <-heir.arrived:
	case <-time.After(timeout):
		t.Fatal("nothing is handed over")
	}
	settle(t, e)
	heir.mu.Lock()
	unacknowledged := len(heir.delivered)
	heir.mu.Unlock()
	if unacknowledged > 256 {
		t.Errorf("%d messages have come before any was acknowledged", unacknowledged)
	}
	heir.wantAll(numbers(700)...)
}

// A crash during a handover neither loses nor doubles a message.
func testSharedHandoverCrash(t *testing.T, s Store) {
	e := s.Open(t)
	dying := worker(t, e, "dying", time.Hour)
	publishJobs(t, e, 2, numbers(600)...)
	worker(t, e, "heir", time.Hour).close(time.Hour)
	dying.close(0)
	s.Crash(t)
	e = s.Open(t)
	claim(t, e, sid("a", "heir"), time.Hour).wantAll(numbers(600)...)
	awaitQueued(t, e, "a", 0)
}

// A member that acknowledges nothing gets no more than its window while another keeps up (emqx/emqx 11865).
func testSharedStalled(t *testing.T, s Store) {
	eachKindOfPair(t, s, func(t *testing.T, e engine.Engine, first, second time.Duration) {
		frozen, healthy := worker(t, e, "first", first), worker(t, e, "second", second)
		frozen.describe(engine.Recipient{OrgGroups: true, Window: 3})
		done := 0
		for range 40 {
			publishJobs(t, e, 1, "job")
			done += len(healthy.await(0))
			settle(t, e)
		}
		if done != 37 {
			t.Errorf("the healthy member has got %d of 40 jobs, want 37", done)
		}
	})
}

// QoS 0 has no acknowledgements, so the session's holder must report that its client does not read.
func testSharedNotReading(t *testing.T, s Store) {
	e := s.Open(t)
	frozen, healthy := worker(t, e, "first", 0), worker(t, e, "second", 0)
	frozen.describe(engine.Recipient{OrgGroups: true, Window: 100, Stalled: true})
	publishJobs(t, e, 0, numbers(6)...)
	healthy.wantAll(numbers(6)...)
	healthy.close(0)
	publishJobs(t, e, 0, "last")
	frozen.wantAll("last")
}

// The backlog of a session that expires goes to a member that has come later (emqx/emqx 12257, vernemq/vernemq 751).
func testSharedExpiry(t *testing.T, s Store) {
	e := s.Open(t)
	worker(t, e, "absent", time.Minute).close(time.Minute)
	publishJobs(t, e, 1, numbers(20)...)
	publish(t, e, "a", "jobs/x", "expired", 1, in(time.Second))
	heir := worker(t, e, "heir", 0)
	time.Sleep(2 * time.Minute)
	heir.wantAll(numbers(20)...)
}

// After a restart, a backlog waits a moment for the members without a queue to come back.
func testSharedExpiryAtStart(t *testing.T, s Store) {
	e := s.Open(t)
	worker(t, e, "absent", time.Minute).close(time.Minute)
	publishJobs(t, e, 1, numbers(20)...)
	s.Close(t)
	time.Sleep(time.Hour)
	e = s.Open(t)
	time.Sleep(10 * time.Second)
	worker(t, e, "heir", 0).wantAll(numbers(20)...)
}
