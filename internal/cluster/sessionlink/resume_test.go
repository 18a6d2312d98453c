package sessionlink

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// roundTime is below awaitedTime: an expulsion would wait for a claim's lock, which stops the virtual time.
const roundTime = 100 * time.Millisecond

// A slowStore takes roundTime for each claim, and so for each round.
type slowStore struct {
	Store
	claims atomic.Int64
}

func (s *slowStore) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	time.Sleep(roundTime)
	s.claims.Add(1)
	return s.Store.Claim(ctx, k)
}

// failOverSlowly returns when the next leader is open.
func (r *rig) failOverSlowly() *slowStore {
	r.slow = new(slowStore)
	r.failOver()
	<-r.host.open
	return r.slow
}

// connectFleet connects the sessions of some rounds to node 1. Each subscribes to its name.
func (r *rig) connectFleet(rounds int, expiry time.Duration) (fleet []*client) {
	for i := range rounds * roundSize {
		name := fmt.Sprint("d", i)
		fleet = append(fleet, r.connect(1, name, func(k *engine.Claim) { k.Expiry = expiry }, name))
	}
	return fleet
}

// anyDeferred returns a client that node 1 has not resumed yet.
func (r *rig) anyDeferred() *client {
	synctest.Wait()
	g := r.nodes[1].groups[0]
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.deferred {
		return s.claim.Sink.(*client)
	}
	panic("no session is deferred")
}

func TestWorkBeforeAnAnswerDoesNotGrow(t *testing.T) {
	for _, rounds := range []int{2, 8} {
		inRig(t, func(t *testing.T, r *rig) {
			fleet := r.connectFleet(rounds, time.Hour)
			store := r.failOverSlowly()
			if err := <-r.anyDeferred().publish("event", 1, "x"); err != nil || store.claims.Load() > roundSize+1 {
				t.Errorf("answered after %d of %d claims: %v", store.claims.Load(), len(fleet), err)
			}
			<-r.host.Resumed()
			if int(store.claims.Load()) != len(fleet) {
				t.Errorf("%d claims for %d sessions", store.claims.Load(), len(fleet))
			}
		})
	}
}

// withBothKindsOfSession runs a test with the expiry of a persistent session, and with that of a clean one.
func withBothKindsOfSession(t *testing.T, run func(*testing.T, *rig, time.Duration)) {
	for name, expiry := range map[string]time.Duration{"persistent": time.Hour, "clean": 0} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) { run(t, r, expiry) })
		})
	}
}

// A message with QoS 0 is not queued, so it reaches only a session that is held.
// Peers lose what is published during a failover (emqx 874 and 3674, vernemq 1577).
func TestDeferredSubscriberMissesNothing(t *testing.T) {
	withBothKindsOfSession(t, func(t *testing.T, r *rig, expiry time.Duration) {
		publisher := r.connect(0, "p", nil)
		r.connectFleet(8, expiry)
		r.failOverSlowly()
		first := r.anyDeferred()
		<-publisher.publish(first.id.Client, 0, "of a client")
		second := r.anyDeferred()
		r.host.Publish(t.Context(), publisher.message(second.id.Client, 0, "of the server"), nil)
		synctest.Wait()
		if got := slices.Concat(first.received(), second.received()); len(got) != 2 || isClosed(r.host.resumed) {
			t.Errorf("received %q; all are resumed: %t", got, isClosed(r.host.resumed))
		}
	})
}

func TestBroadcastReachesAllDeferredSubscribers(t *testing.T) {
	withBothKindsOfSession(t, func(t *testing.T, r *rig, expiry time.Duration) {
		publisher := r.connect(0, "p", nil)
		var fleet []*client
		for i := range 5 * roundSize {
			fleet = append(fleet, r.connect(1, fmt.Sprint(i), func(k *engine.Claim) { k.Expiry = expiry }, "all/+"))
		}
		r.failOverSlowly()
		<-publisher.publish("all/stop", 0, "x")
		synctest.Wait()
		for _, c := range fleet {
			if got := c.received(); len(got) != 1 {
				t.Fatalf("%s has received %q", c.id.Client, got)
			}
		}
	})
}

// At worst, the first command waits for two rounds, and the others together for two more.
func TestWorkBeforeCommandsDoesNotGrow(t *testing.T) {
	const commands = 50
	withBothKindsOfSession(t, func(t *testing.T, r *rig, expiry time.Duration) {
		publisher := r.connect(0, "p", nil)
		fleet := r.connectFleet(12, expiry)
		store := r.failOverSlowly()
		var answers []<-chan error
		for _, c := range fleet[:commands] {
			answers = append(answers, publisher.publish(c.id.Client, 1, "x"))
		}
		for _, answer := range answers {
			require.OK(t, <-answer)
		}
		if claims := store.claims.Load(); claims > 6*roundSize+commands {
			t.Errorf("answered after %d of %d claims", claims, len(fleet))
		}
	})
}

func TestDeferredSessionsKeepWillsAndDoNotExpire(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		fleet := r.connectFleet(4, roundTime)
		r.connect(2, "gone", func(k *engine.Claim) { k.Expiry = roundTime })
		r.failOverSlowly()
		time.Sleep(roundTime * 3 / 2)
		r.cut(2, true)
		r.failOverSlowly() // in the middle of the rounds
		<-r.host.Resumed()
		synctest.Wait()
		if slices.ContainsFunc(fleet, func(c *client) bool { return c.IsLost() }) {
			t.Error("a connected client has lost its session")
		}
		var due []string
		for w, err := range r.engine.Wills(t.Context()) {
			due = append(due, require.Value(w, err).Session.Client)
		}
		if !slices.Equal(due, []string{"gone"}) {
			t.Errorf("the wills of %q are due", due)
		}
		if r.connect(0, "gone", lasting).Present {
			t.Error("the session of the absent node has not expired")
		}
	})
}

func TestNewClientsMeetDeferredSessions(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		const most = 2 * roundSize
		bounded := func(k *engine.Claim) {
			k.Expiry, k.Bounds = time.Hour, &engine.Bounds{Org: most, Type: 2 * most, Client: 2 * most}
		}
		for i := range most {
			r.connect(1, fmt.Sprint(i), bounded)
		}
		r.failOverSlowly()
		_, err := r.try(0, "one too many", bounded)
		if limit, _, _ := quota.ExceededBy(err); err == nil || limit != quota.OrgConnections {
			t.Errorf("beyond the limit: %v", err)
		}
		r.failOverSlowly()
		old := r.anyDeferred()
		if c := r.connect(0, old.id.Client, bounded); !c.Present || !c.TookOver || !old.IsLost() {
			t.Errorf("a takeover: %+v", c.Claimed)
		}
	})
}

func TestNodeFailsBetweenRounds(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		publisher := r.connect(0, "p", nil)
		r.connectFleet(2, time.Hour)
		r.failOverSlowly()
		name := r.anyDeferred().id.Client
		r.cut(1, true)
		require.OK(t, <-publisher.publish(name, 1, "meanwhile"))
		back := r.connect(2, name, lasting)
		if got := require.Value(back.Session.Read(t.Context(), 0, make([]engine.Entry, 0, 2))); len(got) != 1 {
			t.Errorf("its queue has %d messages", len(got))
		}
	})
}

func TestTimeoutFollowsProgress(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		c := r.connect(0, "c", lasting)
		load := func(steps ...uint64) {
			r.crash()
			for _, records := range steps {
				r.loaded.Store(records)
				time.Sleep(timeout / 2)
			}
			r.lead()
		}
		load(1, 2, 3, 4, 5, 6)
		if err := <-c.publish("a", 1, "x"); err != nil {
			t.Fatalf("after a slow start: %v", err)
		}
		load(1, 2, 1, 2, 1, 2)
		if !c.IsLost() {
			t.Error("it waits for a leader that starts again and again")
		}
	})
}

func TestResumingWritesNothing(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		fleet := r.connectFleet(2, time.Hour)
		r.failOver()
		<-r.host.Resumed()
		time.Sleep(time.Second)
		logs := slices.DeleteFunc(require.Value(r.fs.List("data")), func(name string) bool { return !strings.HasSuffix(name, ".log") })
		if size := require.Value(r.fs.Stat("data/" + slices.Max(logs))).Size(); size > int64(len(fleet)) {
			t.Errorf("the new leader has logged %d bytes for %d sessions", size, len(fleet))
		}
	})
}
