package clients

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// A bridge between KeepMQ and Mosquitto, whichever makes it, is played beside the same bridge between two
// Mosquittos. Through outages it leaves the same retained messages, and delivers the whole backlog in order.
//
// After an outage, two Mosquittos swap the old and the new value of a topic that goes both ways. KeepMQ's own
// bridge does not, so the value that was published last is right too.
func TestBridgesLikeTwoMosquittos(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	for n := range *bridgeScenarios {
		for i, kind := range bridgeKinds {
			seed := *firstSeed + n
			t.Run(fmt.Sprint(kind, " seed ", seed), func(t *testing.T) {
				t.Parallel()
				r := rand.New(rand.NewPCG(seed, uint64(i)))
				routes := newBridgedRoutes(r, kind)
				t.Logf("%+v", routes)
				on := &site{Server: s.Server, api: s.api}
				if seed%3 == 0 {
					on.partitions = 5
				}
				game := bridgeGame{t: t, r: r, routes: routes, last: map[string]string{}}
				game.theirs = mosquittoPair(t, kind, routes)
				game.ours = keepMQPair(t, on.org(t, "plain"), kind, routes)
				game.play()
			})
		}
	}
}

// newBridgedRoutes returns a route for each direction that a kind of bridge can have.
func newBridgedRoutes(r *rand.Rand, kind bridgeKind) []bridgedRoute {
	routes := []bridgedRoute{{"in", "in/#", pick(r, 1, 2, 2)}, {"out", "out/#", pick(r, 1, 2, 2)}}
	if !kind.plain { // otherwise Mosquitto sends its own messages round for ever
		routes = append(routes, bridgedRoute{"both", "both/#", pick(r, 1, 2)})
	}
	return routes
}

// A bridgeGame publishes the same on two pairs of brokers.
type bridgeGame struct {
	t            *testing.T
	r            *rand.Rand
	routes       []bridgedRoute
	theirs, ours *bridgedPair

	values  int               // that were published
	last    map[string]string // payloads by retained topic
	backlog map[string][]string
}

// A bridgedStream is the topics that one broker writes under one route.
type bridgedStream struct {
	prefix string
	from   int
	qos    byte // of the route
}

func (g *bridgeGame) streams() []bridgedStream {
	var all []bridgedStream
	for _, route := range g.routes {
		for from, skipped := range map[int]string{dialling: "in", dialled: "out"} {
			if route.direction != skipped {
				all = append(all, bridgedStream{fmt.Sprint(route.direction, "/", from, "/"), from, byte(route.qos)})
			}
		}
	}
	slices.SortFunc(all, func(a, b bridgedStream) int { return strings.Compare(a.prefix, b.prefix) })
	return all
}

func (g *bridgeGame) play() {
	g.backlog = map[string][]string{}
	g.changeRetained(false)
	g.theirs.link()
	g.ours.link()
	g.compare("at first")
	for outage := range 2 {
		g.changeRetained(false) // so that both pairs begin alike
		g.compare("after all has changed")
		g.changeRetained(true)
		g.compare("after some changes")

		g.theirs.proxy.Hang()
		g.ours.proxy.Hang()
		g.changeRetained(true)
		for _, s := range g.streams() {
			g.queue(s, pick(g.r, 30, 100, 300, 1200))
		}
		g.theirs.reconnect()
		g.ours.reconnect()
		g.compare(fmt.Sprint("after outage ", outage+1))
	}
}

func (g *bridgeGame) publish(from int, messages []client.Message) {
	g.theirs.ends[from].publish(messages...)
	g.ours.ends[from].publish(messages...)
}

func (g *bridgeGame) nextValue() string {
	g.values++
	return strconv.Itoa(g.values)
}

// changeRetained gives each retained topic a new value. With some, it also deletes, leaves alone, and publishes without the flag.
func (g *bridgeGame) changeRetained(some bool) {
	for _, s := range g.streams() {
		var messages []client.Message
		for i := range 12 {
			m := client.Message{Topic: fmt.Sprint(s.prefix, "state/", i), Payload: []byte(g.nextValue()), QoS: pick[byte](g.r, 0, 1, 2), Retain: true}
			switch action := g.r.IntN(6); {
			case !some:
			case action == 0:
				continue
			case action == 1:
				m.Retain = false
			case action == 2:
				m.Payload = nil
			}
			if m.Retain {
				g.last[m.Topic] = string(m.Payload)
			}
			messages = append(messages, m)
		}
		g.publish(s.from, messages)
	}
}

// queue publishes messages that must all arrive.
func (g *bridgeGame) queue(s bridgedStream, count int) {
	name := s.prefix + "events"
	messages := make([]client.Message, count)
	for i := range messages {
		value := g.nextValue()
		messages[i] = client.Message{Topic: name, Payload: []byte(value), QoS: 2}
		g.backlog[name] = append(g.backlog[name], value)
	}
	g.publish(s.from, messages)
}

// compare waits until the Mosquittos are done, and then until KeepMQ's pair is as good.
func (g *bridgeGame) compare(when string) {
	g.t.Helper()
	g.theirs.settle()
	g.ours.settle()
	want := [2]map[string]string{g.theirs.ends[0].retained(), g.theirs.ends[1].retained()}
	require.EventuallyOK(g.t, timeout, "both pairs retain the same messages", func() error {
		var faults []string
		for side, end := range g.ours.ends {
			got := end.retained()
			for _, name := range slices.Sorted(maps.Keys(g.last)) {
				if got[name] != want[side][name] && got[name] != g.last[name] {
					faults = append(faults, fmt.Sprintf("%s retains %q on %s, one of two Mosquittos %q; the last was %q",
						end.name, got[name], name, want[side][name], g.last[name]))
				}
			}
		}
		for _, s := range g.streams() {
			name := s.prefix + "events"
			got := g.ours.ends[1-s.from].received(name)
			if s.qos == 1 {
				got = withoutRepeats(got)
			}
			theirs := g.theirs.ends[1-s.from].received(name)
			if len(theirs) == 0 && len(got) == 0 {
				continue // with MQTT 5, Mosquitto 2.0 asks for a session that ends with its connection
			}
			if !slices.Equal(got, g.backlog[name]) {
				faults = append(faults, fmt.Sprintf("%s: %d messages have arrived, want %d in order; Mosquitto delivered %d",
					name, len(got), len(g.backlog[name]), len(theirs)))
			}
		}
		if len(faults) > 0 {
			return fmt.Errorf("%s:\n%s", when, strings.Join(faults, "\n"))
		}
		return nil
	})
}

func withoutRepeats(all []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(s string) bool {
		repeated := seen[s]
		seen[s] = true
		return repeated
	})
}
