package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A resident is a client with a clean session and a will that never reconnects. It publishes a numbered
// stream, and checks the streams of all residents of its organisation.
type resident struct {
	*conn
	node  *node
	name  string
	org   string
	pace  time.Duration // between its messages
	acks  chan struct{}
	ended chan struct{}
	err   error // why it has ended; set before ended is closed

	acked atomic.Int64 // the latest number
	pause atomic.Int64 // the longest wait for an acknowledgement

	mu    sync.Mutex // guards the fields below
	heard map[string]int64
	wrong []string // gaps, repeats and wills
}

// A neighbourhood has a resident of each organisation on each node.
type neighbourhood struct {
	*site
	residents []*resident
	tasks     sync.WaitGroup
}

func (s *site) populate() *neighbourhood {
	h := &neighbourhood{site: s}
	s.t.Cleanup(h.tasks.Wait)
	for _, n := range slices.Concat(s.nodes, s.brokers) {
		h.settle(n)
	}
	return h
}

// settle connects new residents to a node.
func (h *neighbourhood) settle(n *node) {
	h.served(n)
	for _, user := range h.users {
		r := &resident{node: n, name: h.name(), org: user.org, acks: make(chan struct{}, 1), ended: make(chan struct{}), heard: map[string]int64{}}
		r.pace = time.Duration(1+2*len(h.brokers)) * 10 * time.Millisecond // each hears all others
		p := user.as(r.name)
		p.Will = &mqtt.Will{Topic: "street/will", Payload: []byte(r.name), QoS: 1}
		r.conn = n.client(p)
		require.OK(h.t, r.subscribe("street/#", 1))
		h.tasks.Go(r.listen)
		h.tasks.Go(r.talk)
		h.residents = append(h.residents, r)
	}
}

func (r *resident) talk() {
	for number := int64(1); ; number++ {
		began := time.Now()
		r.send(&mqtt.Publish{PacketID: 1, QoS: 1, Topic: []byte("street/" + r.name), Payload: fmt.Append(nil, number)})
		select {
		case <-r.acks:
		case <-r.ended:
			return
		}
		r.acked.Store(number)
		r.pause.Store(max(r.pause.Load(), int64(time.Since(began))))
		time.Sleep(r.pace)
	}
}

func (r *resident) listen() {
	defer close(r.ended)
	for r.err == nil {
		var p mqtt.Packet
		p, r.err = next[mqtt.Packet](r.conn)
		switch p := p.(type) {
		case *mqtt.Ack:
			r.err = expect(p.Code == mqtt.Success, "PUBACK %+v", p)
			r.acks <- struct{}{}
		case *mqtt.Publish:
			r.hear(strings.TrimPrefix(string(p.Topic), "street/"), string(p.Payload))
			r.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		}
	}
}

func (r *resident) hear(from, payload string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if from == "will" {
		r.wrong = append(r.wrong, "the will of "+payload)
		return
	}
	number, _ := strconv.ParseInt(payload, 10, 64)
	if last := r.heard[from]; last > 0 && number != last+1 {
		r.wrong = append(r.wrong, fmt.Sprintf("%d after %d from %s", number, last, from))
	}
	r.heard[from] = number
}

func (r *resident) isGone() bool {
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}

// hasHeard returns an error until r has a message of another resident.
func (r *resident) hasHeard(from string, number int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return expect(r.heard[from] >= number, "%s on %v has %d of %d messages from %s", r.name, r.node, r.heard[from], number, from)
}

// disturb causes a fault of a node, or of none. The residents of the other nodes must only notice a pause.
func (h *neighbourhood) disturb(what string, victim *node, fault func()) (longest time.Duration) {
	h.t.Helper()
	bystanders := slices.DeleteFunc(slices.Clone(h.residents), func(r *resident) bool { return r.node == victim })
	for _, r := range h.residents {
		r.pause.Store(0)
	}
	h.load.rush()
	fault()
	for _, speaker := range bystanders {
		goal := speaker.acked.Load() + 2 // it is sent after the fault
		for _, r := range bystanders {
			require.EventuallyOK(h.t, timeout, what+": messages arrive", func() error {
				if r.isGone() || speaker.isGone() {
					h.t.Fatalf("%s: a client of another node was disconnected: %v", what, errors.Join(r.reason(), speaker.reason()))
				}
				if r.org != speaker.org {
					return nil
				}
				return r.hasHeard(speaker.name, goal)
			})
		}
		longest = max(longest, time.Duration(speaker.pause.Load()))
	}
	h.within(maxOutage, time.Now().Add(-longest), what+": the others went on")
	for _, r := range bystanders {
		r.mu.Lock()
		require.OK(h.t, expect(len(r.wrong) == 0, "%s: %s on %v has got %q", what, r.name, r.node, r.wrong))
		r.mu.Unlock()
	}
	return longest
}

func (r *resident) reason() error {
	if !r.isGone() {
		return nil
	}
	return fmt.Errorf("%s on %v: %w", r.name, r.node, r.err)
}

// resettle replaces the residents of a node. Their wills would outlast the test.
func (h *neighbourhood) resettle(n *node) {
	h.residents = slices.DeleteFunc(h.residents, func(r *resident) bool {
		if r.node == n {
			r.send(&mqtt.Disconnect{})
			r.Close()
		}
		return r.node == n
	})
	h.settle(n)
}

// Whatever happens to one node, the clients of the others stay connected and miss nothing.
func TestFailuresStayLocal(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{config: "mqtt: {will_grace: 1h}"})
	h := s.populate()
	leaders := map[string]func() *node{"control": func() *node { return s.leader(0) }, "a worker": s.worker}
	for role, pick := range leaders {
		n := pick()
		h.disturb(role+" killed", n, n.kill)
		n.start()
		h.resettle(n)

		n = pick()
		h.disturb(role+" frozen", n, func() {
			n.freeze()
			s.served(s.except(n)...)
		})
		n.signal(syscall.SIGCONT)
		h.resettle(n)
	}
	for _, n := range s.nodes {
		s.healthy()
		h.disturb(fmt.Sprint(n, " restarted"), n, n.stop)
		n.start()
		h.resettle(n)
	}
	s.healthy()
	h.disturb("balance", nil, func() { require.OK(t, matches("moved: [1-4]", s.nodes[0].cluster("balance"))) })

	s.finish()
}

// A node that stops fails its readiness check, and sends its clients away one after the other.
// Only the will of the one that stays away is published.
func TestDrainAndWillGrace(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{config: "mqtt: {will_grace: 8s, drain_delay: 5s}"})
	stopping, user := s.leader(1), s.users[0]
	other := s.except(stopping)[0]
	watcher := other.client(user.as("watcher"))
	require.OK(t, watcher.subscribe("wills", 0))
	const clients = 60
	ends := make(chan time.Time, clients)
	for i := range clients {
		p := user.as(fmt.Sprint("device", i))
		p.Will = &mqtt.Will{Topic: "wills", Payload: []byte(p.ClientID)}
		c := stopping.client(p)
		go func() {
			_, err := next[*mqtt.Connack](c) // none comes
			ended := time.Now()
			if err = matches("DISCONNECT 0x8b", err); err == nil && i > 0 {
				c, err = other.connect(p, timeout)
			}
			if err != nil {
				t.Errorf("%s: %v", p.ClientID, err)
			} else {
				t.Cleanup(func() { c.Close() })
			}
			ends <- ended
		}()
	}
	stopping.signal(syscall.SIGTERM)
	require.EventuallyOK(t, timeout, "the node is not ready", func() error { return matches("^503 .*stopping", stopping.askProbe("/readyz")) })
	stopping.client(user.as("sent by a slow load balancer"))
	require.OK(t, expect(stopping.exitCode() == 0, "the node has not stopped cleanly"))
	var times []time.Time
	for range clients {
		times = append(times, <-ends)
	}
	spread := slices.MaxFunc(times, time.Time.Compare).Sub(slices.MinFunc(times, time.Time.Compare))
	require.OK(t, expect(spread > 200*time.Millisecond, "all clients were disconnected within %v", spread))
	require.OK(t, watcher.receives("device0"))
	stopping.start()
	s.finish()
	watcher.send(&mqtt.Publish{Topic: []byte("wills"), Payload: []byte("no other")})
	require.OK(t, watcher.receives("no other"))
}

// Another node taking control is no event in the life of a device that stays connected.
func TestPresenceAcrossAChangeOfControl(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control, org := s.leader(0), s.initial.Org
	other := s.except(control)[0]
	connect := func(n *node, id string) string {
		var device struct{ Token string }
		n.call("POST", "/orgs/"+org+"/devices", object{"type": "sensor", "id": id}, &device)
		n.client(account{Username: "use-token-auth", Password: device.Token}.as("d:" + org + ":sensor:" + id))
		return "/orgs/" + org + "/devices/sensor/" + id + "/connection"
	}
	stays, goes := connect(other, "stays"), connect(control, "goes")
	state := func(path string, connected bool) (answer object) {
		require.EventuallyOK(t, timeout, path, func() error {
			answer = object{}
			return errors.Join(other.do(s.token, "GET", path, nil, &answer), expect(answer["connected"] == connected, "%v", answer))
		})
		return answer
	}
	before := state(stays, true)
	state(goes, true)
	application := account{Username: s.initial.Application.Key, Password: s.initial.Application.Token}
	monitor := other.client(application.as("a:" + org + ":monitor"))
	monitor.send(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "iot-2/type/sensor/id/+/mon", RetainHandling: mqtt.RetainDoNotSend}}})
	_, err := next[*mqtt.Suback](monitor)
	require.OK(t, err)

	control.kill()
	state(goes, false)
	after := state(stays, true)
	require.OK(t, expect(fmt.Sprint(after["log"], after["disconnected"]) == fmt.Sprint(before["log"], before["disconnected"]), "%v became %v", before, after))
	connect(other, "last")
	var events []string
	for len(events) == 0 || events[len(events)-1] != "iot-2/type/sensor/id/last/mon" {
		p, err := next[*mqtt.Publish](monitor)
		require.OK(t, err)
		events = append(events, string(p.Topic))
	}
	require.OK(t, matches(`^\[\S+/goes/mon \S+/last/mon\]$`, events))
	control.start()
	s.finish()
}
