package clients

import (
	"crypto/tls"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/server"
)

var (
	firstSeed = flag.Uint64("differential.seed", 1, "the seed of the first scenario that is compared with Mosquitto")
	scenarios = flag.Uint64("differential.scenarios", 3, "how many scenarios are compared with Mosquitto")

	bridgeScenarios = flag.Uint64("differential.bridges", 1, "how many scenarios of each kind of bridge are compared with two Mosquittos")
)

// Ordinary clients do the same against Mosquitto and KeepMQ, both with default settings. Whatever the
// absent and stalled ones do, each healthy client gets from KeepMQ at least what it gets from Mosquitto.
func TestAtLeastWhatMosquittoDelivers(t *testing.T) {
	t.Parallel()
	s := start(t)
	for n := range *scenarios {
		seed := *firstSeed + n
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			sc := newScenario(seed)
			for _, sub := range sc.subscribers {
				t.Logf("%+v", sub)
			}
			theirs := sc.play(t, defaultMosquitto(t))
			theirs.awaitEnd()
			theirs.stop()
			want := theirs.received()
			for name, got := range want {
				t.Logf("Mosquitto has delivered %d messages to %s", len(got), name)
			}

			on := &site{Server: s.Server, api: s.api}
			if seed%3 == 0 {
				on.partitions = 5
			}
			ours := sc.play(t, keepMQFor(t, on.org(t, "plain")))
			ours.await(func() []string { return sc.shortfalls(ours.received(), want) })
			ours.stop()
			for _, doubled := range sc.doubledJobs(ours.received()) {
				t.Error(doubled)
			}
		})
	}
}

// A target is a broker under test.
type target struct {
	name    string
	address string
	tls     *tls.Config
	account func(user string) account
}

// defaultMosquitto starts a Mosquitto with nothing but a listener, which takes any password.
func defaultMosquitto(t *testing.T) target {
	need(t, "mosquitto")
	o := &other{t: t, dir: t.TempDir(), port: server.FreePort(t)}
	o.certificate()
	o.file("conf", fmt.Sprintf("listener %d 127.0.0.1\ncertfile %s\nkeyfile %s\nallow_anonymous true\nuser root\n", o.port, o.path("cert.pem"), o.path("key.pem")))
	o.start()
	t.Cleanup(o.kill)
	return target{"Mosquitto", o.address(), o.clientTLS(), func(user string) account { return account{User: user, Password: "any"} }}
}

func keepMQFor(t *testing.T, o *org) target {
	return target{"KeepMQ", o.mqttAddress(), o.TLS(), func(user string) account { return o.user(t, user) }}
}

// A habit is how a subscriber behaves while the messages are published.
type habit string

const (
	// Healthy subscribers.
	reads   habit = "reads"
	slow    habit = "slow"    // reads at 20 Mbit/s
	returns habit = "returns" // is away, and comes back to its session
	arrives habit = "arrives" // subscribes afterwards, for the retained messages
	// The others.
	absent  habit = "absent"  // has left its session for good
	stalls  habit = "stalls"  // stays connected, and reads nothing
	crashes habit = "crashes" // stalls, and then loses its connection
)

func (h habit) healthy() bool { return h != absent && h != stalls && h != crashes }

// A subscriber is one client of a scenario. Each has a user of its own.
type subscriber struct {
	name       string
	habit      habit
	filter     string
	qos        byte
	persistent bool
	version    mqtt.Version
}

// A burst is what one client publishes as fast as it can.
type burst struct {
	topic       string // each message gets a level below it
	count, size int
	qos         byte
	retain      bool
}

// A scenario is some subscribers, and bursts that are published at the same time.
type scenario struct {
	subscribers []subscriber
	bursts      []burst
}

// jobs is the shared subscription of a scenario.
const jobs = "$share/workers/jobs/#"

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func newScenario(seed uint64) *scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	sc := &scenario{bursts: []burst{
		{topic: "cameras", count: 16 + r.IntN(9), size: 400_000, qos: pick[byte](r, 0, 1)},
		{topic: "meters", count: 10_000 + r.IntN(10_001), size: 20 + r.IntN(200), qos: pick[byte](r, 0, 1, 1)},
		{topic: "jobs", count: 100 + r.IntN(300), size: 100, qos: 1},
		{topic: "config", count: 500 + r.IntN(2500), size: 50, qos: pick[byte](r, 0, 1), retain: true},
		{topic: "archive", count: 70, size: 1_000_000, qos: 1}, // more than a queue holds
	}}
	add := func(h habit, filter string, qos byte, persistent bool) {
		sc.subscribers = append(sc.subscribers, subscriber{
			name: fmt.Sprint(h, len(sc.subscribers)), habit: h, filter: filter, qos: qos, persistent: persistent, version: pick(r, mqtt.V311, mqtt.V5),
		})
	}
	either := func() bool { return pick(r, false, true) }

	add(absent, pick(r, "#", "archive/#"), 1, true)
	add(stalls, pick(r, "#", "cameras/#", "meters/#"), pick[byte](r, 0, 1), either())
	add(reads, "archive/#", pick[byte](r, 0, 1), false)
	for _, filter := range []string{"cameras/#", "meters/#"} {
		add(slow, filter, pick[byte](r, 0, 1), false)
		add(pick(r, reads, slow), filter, pick[byte](r, 0, 1), either())
	}
	add(returns, pick(r, "jobs/#", "meters/#", "cameras/#"), 1, true)
	add(arrives, "config/#", pick[byte](r, 0, 1), false)
	add(arrives, "config/#", 1, true)

	for range 2 + r.IntN(2) {
		add(reads, jobs, 1, either())
	}
	if either() {
		add(crashes, jobs, 1, false)
	} else {
		add(absent, jobs, 1, true)
	}
	return sc
}

// A messageSet has the numbers of messages.
type messageSet map[uint32]bool

// shortfalls says who has got less than it should. Which member of a group gets a message is the
// broker's choice, so there it is their number that counts.
func (sc *scenario) shortfalls(got, want map[string]messageSet) []string {
	var all []string
	groupGot, groupWant := 0, 0
	for _, s := range sc.subscribers {
		if !s.habit.healthy() {
			continue
		}
		if s.filter == jobs {
			groupGot += len(got[s.name])
			groupWant += len(want[s.name])
			if len(got[s.name]) == 0 {
				all = append(all, s.name+" has got no share of the jobs")
			}
			continue
		}
		missing := 0
		for number := range want[s.name] {
			if !got[s.name][number] {
				missing++
			}
		}
		if missing > 0 {
			all = append(all, fmt.Sprintf("%s lacks %d of the %d messages that Mosquitto delivered", s.name, missing, len(want[s.name])))
		}
	}
	if groupGot < groupWant {
		all = append(all, fmt.Sprintf("the group has got %d jobs, and %d from Mosquitto", groupGot, groupWant))
	}
	return all
}

// doubledJobs says which healthy members have got the same job.
func (sc *scenario) doubledJobs(got map[string]messageSet) []string {
	var all []string
	takenBy := map[uint32]string{}
	for _, s := range sc.subscribers {
		if s.filter != jobs {
			continue
		}
		for number := range got[s.name] {
			if first, taken := takenBy[number]; taken {
				all = append(all, first+" and "+s.name+" have got the same job")
			}
			takenBy[number] = s.name
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
