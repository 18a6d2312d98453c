package access

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

var (
	modelSeed = flag.Uint64("borders.seed", 1, "the seed of the first run of TestCustomersStayApart")
	modelRuns = flag.Uint64("borders.runs", 2, "how many seeds it tries")
)

const modelSteps = 400

// All names come from these few, so that they meet and are used again.
var (
	modelHubs    = []string{"hub:h0", "hub:h1"}
	modelPumps   = []string{"pump:p0", "pump:p1", "pump:p2", "pump:p3"}
	modelDevices = slices.Concat(modelHubs, modelPumps)
	modelGroups  = []string{"flat-0", "flat-1"}
	modelTeams   = []string{"crew-0", "crew-1"}
)

// A customer keeps every credential that it gets, for as long as that works.
type customer struct {
	name     string
	group    string
	team     string
	accounts []*account // the first is the key that the owner keeps in step with the group

	credentials []credential // of devices
	enrolments  []credential // unused enrolment tokens
	invitations []string     // unused codes
}

// A model knows only whose each device is, which only the owner changes. It predicts no answers.
type model struct {
	*site
	random    *rand.Rand
	customers [2]*customer
	ownerOf   map[string]*customer // by device
	commands  *mqttClient          // the owner's
	trace     []string             // of the steps, for a failure
	carried   int                  // how often a customer's hub got a command for one of its pumps
}

// TestCustomersStayApart has two customers and an owner do random operations. After each one:
//
//   - no account or credential of a customer reaches a device or lists an account of the other;
//   - each customer sees exactly the devices that the owner has given it;
//   - if a customer made it, the other's devices and accounts are as they were.
func TestCustomersStayApart(t *testing.T) {
	t.Parallel()
	for run := range *modelRuns {
		seed := *modelSeed + run
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			m := newModel(t, seed)
			defer func() {
				if t.Failed() {
					t.Log("the last steps:\n" + strings.Join(m.trace[max(0, len(m.trace)-60):], "\n"))
				}
			}()
			for range modelSteps {
				m.step()
			}
			m.expect(m.carried > 0, "some customer has used a hub's credential")
		})
	}
}

func newModel(t *testing.T, seed uint64) *model {
	s := newSite(t, "iot-2")
	m := &model{site: s, random: rand.New(rand.NewPCG(seed, 0)), ownerOf: map[string]*customer{}}
	s.operator.succeeds("POST /types", object{"id": "hub", "class": "Gateway"})
	key := s.keyIn(s.operator.succeeds("POST /apps", object{"role": "owner"}))
	m.commands = s.connect(login{"a:" + s.org + ":owner", key.key, key.token})
	for i, name := range []string{"north", "south"} {
		c := &customer{name: name, group: modelGroups[i], team: modelTeams[i]}
		c.accounts = []*account{s.keyIn(s.operator.succeeds("POST /apps", limitedTo(object{"name": c.marker()})))}
		m.customers[i] = c
		m.moveIn(c)
	}
	for i, device := range modelDevices {
		m.install(m.customers[i%2], device)
	}
	return m
}

// marker is in the name of each of a customer's accounts.
func (c *customer) marker() string { return "of-" + c.name }

func pick[T any](m *model, from []T) T { return from[m.random.IntN(len(from))] }

func (m *model) step() {
	side := m.random.IntN(2)
	c, other := m.customers[side], m.customers[1-side]
	if m.random.IntN(3) == 0 {
		pick(m, ownerSteps)(m, c)
		m.checkAccounts(other, c)
		m.checkCredentials(other)
	} else {
		before := m.snapshot(other)
		pick(m, customerSteps)(m, c)
		if after := m.snapshot(other); after != before {
			m.t.Fatalf("%s has changed what is %s's, from\n%s\nto\n%s", c.name, other.name, before, after)
		}
	}
	m.checkAccounts(c, other)
	m.checkCredentials(c)
}

// snapshot returns a customer's devices, their gateways' state and its accounts.
func (m *model) snapshot(c *customer) string {
	var list struct{ Items []object }
	m.operator.call("GET", m.path("/devices"), nil, &list)
	byName := map[any]object{}
	for _, d := range list.Items {
		byName[fmt.Sprint(d["type"], ":", d["id"])] = d
	}
	var lines []string
	for _, name := range m.devicesOf(c) {
		d := byName[name]
		lines = append(lines, fmt.Sprintln(name, d["created"], d["disabled"], d["registers"], d["metadata"], d["gateway"], byName[d["gateway"]]["disabled"]))
	}
	for _, path := range []string{"/members", "/apps", "/invitations", "/teams", "/commands"} {
		lines = append(lines, c.accounts[0].succeeds("GET "+path, nil).body)
	}
	return strings.Join(lines, "")
}

func (m *model) devicesOf(c *customer) []string {
	return slices.DeleteFunc(slices.Clone(modelDevices), func(name string) bool { return m.ownerOf[name] != c })
}

// checkAccounts checks the customer's first account, its newest and one more.
func (m *model) checkAccounts(c, other *customer) {
	for _, a := range slices.Compact([]*account{c.accounts[0], pick(m, c.accounts), c.accounts[len(c.accounts)-1]}) {
		var seen []string
		items, _ := a.try("GET /devices", nil).field("items").([]any)
		for _, item := range items {
			d := item.(object)
			seen = append(seen, fmt.Sprint(d["type"], ":", d["id"]))
		}
		lostItsGroup := a != c.accounts[0] && len(seen) == 0
		if !lostItsGroup && !slices.Equal(seen, m.devicesOf(c)) {
			m.t.Fatalf("an account of %s sees %v, want %v", c.name, seen, m.devicesOf(c))
		}
		list := a.try("GET "+pick(m, []string{"/members", "/apps", "/invitations"}), nil).body
		m.expect(!strings.Contains(list, other.marker()), c.name+" lists no account of the other: "+list)
	}
}

// checkCredentials connects with each credential of a device, and forgets those that are refused.
func (m *model) checkCredentials(c *customer) {
	c.credentials = slices.DeleteFunc(c.credentials, func(with credential) bool {
		isHub := slices.Contains(modelHubs, with.device)
		if !isHub && m.ownerOf[with.device] == c {
			return false
		}
		conn := m.dial(with)
		if conn == nil {
			return true
		}
		defer conn.Close()
		m.expect(m.ownerOf[with.device] == c, c.name+" cannot connect as the other's "+with.device)
		m.checkHub(c, with.device, conn)
		return false
	})
}

// checkHub has the owner command every pump, and has the hub publish for the other customer's pumps and for a new one.
func (m *model) checkHub(c *customer, name string, hub *connection) {
	hub.ask(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: topicOf("+:+", "cmd")}}})
	for _, device := range append(slices.Clone(modelPumps), name) {
		m.commands.publish(topicOf(device, "cmd"), device)
	}
	require.Eventually(m.t, timeout, "the last command", func() bool {
		hub.ask(&mqtt.Pingreq{})
		return slices.Contains(hub.received, name)
	})
	for _, pump := range append(slices.Clone(modelPumps), "pump:new") {
		commanded := slices.Contains(hub.received, pump)
		if m.ownerOf[pump] != c {
			m.expect(!commanded && !hub.actsFor(pump), c.name+" does not reach "+pump+" through "+name)
		} else if commanded {
			m.carried++
		}
	}
}
