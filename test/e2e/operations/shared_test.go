package operations

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

const jobsFilter = "$share/workers/jobs/#"

// sendJobs publishes each job on a topic of its own, so that they spread over the partitions.
func (x peer) sendJobs(count int) {
	x.t.Helper()
	for i := range count {
		require.OK(x.t, x.send(fmt.Sprint("jobs/", i)))
	}
}

// getsJobs waits for each of the jobs, once.
func (x peer) getsJobs(count int) {
	x.t.Helper()
	seen := map[string]bool{}
	for range count {
		m := x.next()
		if seen[m.Topic] {
			x.t.Fatalf("%s came twice", m.Topic)
		}
		seen[m.Topic] = true
	}
}

// getsNoMore checks that nothing is on its way to a subscriber of "end".
func (x peer) getsNoMore() {
	x.t.Helper()
	require.OK(x.t, x.send("end"))
	x.gets("end", "1")
}

// awaitSuspension waits until the owner is told that a subscription of a user is suspended.
func (p plant) awaitSuspension(user string) {
	p.t.Helper()
	require.Eventually(p.t, 2*server.StartTime, "the suspension", func() bool {
		return strings.Contains(p.prints("", "explain", "refusals", "user:"+user), "the subscription is suspended")
	})
}

// A worker that never acknowledges holds jobs, however its session ends (eclipse-mosquitto/mosquitto#2662).
func TestJobsOutliveTheirWorker(t *testing.T) {
	withAndWithoutPartitions(t, func(p plant) {
		boss := p.dial(p.user(object{"name": "boss"}))
		healthy := p.dial(p.user(object{"name": "healthy"}), jobsFilter, "end")
		endings := map[string]func(name string, worker peer){
			"deleted": func(name string, _ peer) { p.prints("", "user", "delete", name, "--yes") },
			"dropped": func(name string, _ peer) { p.prints("", "client", "disconnect", name, "--drop-session", "--yes") },
			"narrowed": func(name string, worker peer) {
				p.prints("", "user", "set", name, "--rule", "allow subscribe #")
				worker.Abort() // until then, it may acknowledge what it was sent
			},
		}
		endings["suspended"] = func(name string, worker peer) {
			p.prints("", "user", "set", name, "--rule", "allow read other/#")
			p.awaitSuspension(name)
			worker.Abort()
		}
		for how, end := range endings {
			for _, clean := range []bool{false, true} {
				name := fmt.Sprint(how, "-", clean)
				login := p.user(object{"name": name})
				login.ClientID = name
				if !clean {
					login = persistent(login, name)
				}
				frozen := p.dial(login, jobsFilter)
				boss.sendJobs(12)
				require.Eventually(p.t, 2*server.StartTime, "jobs for "+name, func() bool { return p.clientDetail(name).Queue.InFlight > 0 })
				end(name, frozen)
				healthy.getsJobs(12)
				healthy.getsNoMore()
			}
		}
	})
}

// A worker that has lost the right to its subscription comes back before its jobs have moved.
func TestJobsLeaveAFormerWorker(t *testing.T) {
	withAndWithoutPartitions(t, func(p plant) {
		login := persistent(p.user(object{"name": "former"}), "former")
		login.ReceiveMaximum = 2
		p.dial(login, jobsFilter)
		p.dial(p.user(object{"name": "boss"})).sendJobs(30)
		healthy := p.dial(p.user(object{"name": "healthy"}), jobsFilter, "end")
		p.prints("", "user", "set", "former", "--rule", "allow read other/#")
		p.awaitSuspension("former")
		p.dial(login)
		healthy.getsJobs(30)
		healthy.getsNoMore()
	})
}

// A rule that is wrong for a moment costs an offline session only the messages of that moment.
func TestSubscriptionOutlivesWrongRule(t *testing.T) {
	withAndWithoutPartitions(t, func(p plant) {
		meter := p.dial(p.user(object{"name": "meter"}))
		login := persistent(p.user(object{"name": "ann"}), "phone")
		phone := p.dial(login, "hall/#")
		p.prints("", "user", "set", "ann", "--rule", "allow receive #")
		p.awaitSuspension("ann")
		phone.Abort()
		require.OK(p.t, meter.send("hall/gap"))
		require.Eventually(p.t, 2*server.StartTime, "an empty queue", func() bool { return p.queues()["phone"].Messages == 0 })

		p.prints("", "user", "set", "ann", "--rule", "allow read #")
		require.Eventually(p.t, 2*server.StartTime, "a queued message", func() bool {
			require.OK(p.t, meter.send("hall/after"))
			return p.queues()["phone"].Messages > 0
		})
		p.dial(login).gets("hall/after", "1")
	})
}

// A group stays within its organisation, and its backlog survives a crash.
func TestSharedBacklogSurvivesACrash(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	other := p.newOrg("plain")
	stranger := other.dial(other.user(object{"name": "first"}), jobsFilter, "end")
	first, second := p.user(object{"name": "first"}), p.user(object{"name": "second"})
	p.abandon(first, "first", jobsFilter)
	p.abandon(second, "second", jobsFilter, "end")
	p.dial(p.user(object{"name": "boss"})).sendJobs(20)
	stranger.getsNoMore()
	if q := p.queues(); q["first"].Messages != 10 || q["second"].Messages != 10 {
		t.Fatalf("the queues are %+v", q)
	}
	p.prints("", "queue", "delete", "--user", "first", "--yes")
	p.server.Kill()

	p.server = server.Start(t, p.server.Dir)
	second.Address = p.login("", "", "").Address
	worker := p.dial(persistent(second, "second"))
	worker.getsJobs(20)
	worker.getsNoMore()
}

func TestOfflineQueueFollowsRights(t *testing.T) {
	withAndWithoutPartitions(t, func(p plant) {
		meter := p.dial(p.user(object{"name": "meter"}))
		p.abandon(p.user(object{"name": "ann"}), "phone", "#")
		queued := func() int64 { return p.queues()["phone"].Messages }
		// A change reaches an offline session in the background.
		becomes := func(what string, queues bool) {
			p.t.Helper()
			require.Eventually(p.t, 2*server.StartTime, what, func() bool {
				before := queued()
				require.OK(p.t, meter.send("hall/kwh"))
				return queued() > before == queues
			})
		}
		becomes("a message", true)
		kept := queued()
		p.prints("", "user", "disable", "ann")
		becomes("nothing for a disabled user", false)
		if queued() < kept {
			p.t.Error("disabling has deleted messages")
		}
		p.prints("", "user", "enable", "ann")
		becomes("a message for an enabled user", true)

		p.prints("", "lock", "create", "principal", "user:ann", "--reason", "lost")
		becomes("nothing for a locked user", false)
		var locks keepmq.ListLock
		p.call(http.MethodGet, "/locks", nil, &locks)
		p.prints("", "lock", "delete", locks.Items[0].ID)
		becomes("a message after the lock", true)

		p.prints("", "user", "set", "ann", "--rule", "allow subscribe #", "--rule", "allow receive yard/#")
		becomes("nothing without the right", false)
		p.prints("withheld", "client", "receivers", "hall/kwh")

		// A client comes back with its new password, and must find its messages.
		p.prints("", "user", "rotate", "ann")
		p.prints("", "user", "set", "ann", "--rule", "allow read #")
		becomes("a message after a new password", true)
	})
}

func TestRetainedMessagesOutnumberTheQueue(t *testing.T) {
	withAndWithoutPartitions(t, func(p plant) {
		p.prints("", "limit", "set", "client.queue=10", "client.queue_full=refuse")
		login := p.user(object{"name": "ann"})
		publisher := p.dial(login)
		for i := range 200 {
			publisher.retain(fmt.Sprint("room", i, "/state"), "ON")
		}
		reader := p.dial(persistent(login, "panel"), "end", "+/state")
		require.OK(p.t, publisher.Publish(p.t.Context(), client.Message{Topic: "live/state", Payload: []byte("1"), QoS: 1}))
		reader.getsJobs(201)
		reader.getsNoMore()
	})
}
