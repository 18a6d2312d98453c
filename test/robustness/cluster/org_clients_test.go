package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/keyhash"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// orgPartitions puts the topics of a load into both message groups.
const orgPartitions = 4

// partition divides an organisation by the first level of its topics.
func (s *site) partition(org string) {
	s.nodes[0].keepmq("org", "set", org, "--partitions", fmt.Sprint(orgPartitions), "--partition-by", "{key}/#", "--yes")
}

// Clients of an organisation with partitions lose nothing, even if control is killed while it adds more.
func TestClientsInPartitions(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{admitBrokers: true})
	s.addBrokers(1)
	user, broker := s.users[0], s.brokers[0]
	s.partition(user.org)
	s.startLoad()

	const meters, rounds = 8, 2
	reader := broker.paho(user, "reader")
	reader.wait(reader.Subscribe("+/reading", 2, nil))
	reader.Disconnect(uint(timeout.Milliseconds()))
	for round := range rounds {
		writer := s.nodes[round].paho(user, "writer")
		for meter := range meters {
			writer.wait(writer.Publish(fmt.Sprint(meter, "/reading"), 2, false, fmt.Sprint(round)))
		}
		if round == 0 {
			s.crashWhilePartitioning(user, orgPartitions+1)   // clients stay connected
			s.crashWhilePartitioning(user, 2*orgPartitions+3) // homes move
		}
	}
	reader = broker.paho(user, "reader")
	seen := map[string]int{}
	for range meters * rounds {
		m := awaitValue(t, "a reading", reader.messages)
		require.OK(t, expect(string(m.Payload()) == fmt.Sprint(seen[m.Topic()]), "%s has %s after %v", m.Topic(), m.Payload(), seen))
		seen[m.Topic()]++
	}
	s.finish()

	s.checkTakeoverAndWill(user)
	broker.checkHotKey(user)
	s.checkConnectionsInPartitions()
}

// crashWhilePartitioning kills control as soon as the pause has begun, and waits until the change is complete.
func (s *site) crashWhilePartitioning(user account, count int64) {
	control := s.leader(0)
	awaitState := func(what string, reached func(client.OrgPartitions) bool) {
		require.EventuallyOK(s.t, timeout, what, func() error {
			var state client.OrgPartitions
			err := control.do(s.token, "GET", "/orgs/"+user.org+"/partitions", nil, &state)
			return expect(state.Partitions == count && reached(state), "%+v, %v", state, err)
		})
	}
	s.load.rush()
	var command sync.WaitGroup
	defer command.Wait()
	command.Go(func() { _, _ = control.run("org", "set", user.org, "--partitions", fmt.Sprint(count), "--yes") })
	awaitState("the pause has begun", func(state client.OrgPartitions) bool { return state.Paused || !state.Changing })
	control.kill()
	control.start()
	awaitState("the change is complete", func(state client.OrgPartitions) bool { return !state.Changing })
	s.healthy()
}

// checkTakeoverAndWill moves a session from a broker to a storing node, which makes its will due.
func (s *site) checkTakeoverAndWill(user account) {
	heir := s.nodes[1].paho(user, "heir")
	heir.wait(heir.Subscribe("mover/will", 2, nil))
	first := s.brokers[0].paho(user, "mover")
	first.wait(first.Subscribe("+/order", 2, nil))
	second := s.nodes[2].paho(user, "mover")
	awaitValue(s.t, "the takeover", first.lost)
	awaitValue(s.t, "the will", heir.messages)
	for key := range 4 {
		topic := fmt.Sprint(key, "/order")
		heir.wait(heir.Publish(topic, 2, false, "x"))
		require.OK(s.t, matches(topic, awaitValue(s.t, topic, second.messages).Topic()))
	}
}

func (n *node) checkHotKey(user account) {
	c := n.client(user.as("chatty"))
	defer c.Close()
	require.EventuallyOK(n.t, timeout, "cluster status names the hot key", func() error {
		for range 100 {
			c.send(&mqtt.Publish{Topic: []byte("chatty/noise")})
		}
		return matches(`key "chatty"`, n.nodes[0].cluster("status", "--partitions"))
	})
}

// checkConnectionsInPartitions uses up org.connections with one client in each partition but the first.
func (s *site) checkConnectionsInPartitions() {
	const org = "narrow"
	n := s.nodes[0]
	n.call("POST", "/orgs", object{"id": org, "profile": "plain"}, nil)
	n.keepmq("limit", "set", fmt.Sprint("org.connections=", orgPartitions-1), "--org", org)
	s.partition(org)
	var users []account // by the partition of their names, which are their client identifiers too
	for len(users) < orgPartitions {
		if a := (account{name: s.name()}); keyhash.Of(a.name, orgPartitions) == len(users) {
			n.call("POST", "/orgs/"+org+"/users", object{"name": a.name}, &a)
			users = append(users, a)
		}
	}
	var admitted []*pahoClient
	for i, user := range users[1:] {
		admitted = append(admitted, s.nodes[i%len(s.nodes)].paho(user, user.name))
	}
	oneMore := func() error { return s.brokers[0].probe(users[0]) }
	require.EventuallyOK(s.t, timeout, "one more client is refused", func() error { return matches("CONNACK 0x97", oneMore()) })
	admitted[0].Disconnect(uint(timeout.Milliseconds()))
	require.EventuallyOK(s.t, timeout, "there is room again", oneMore)
}

// A pahoClient is a connection of Eclipse Paho, with a persistent session and a will on ID/will.
type pahoClient struct {
	paho.Client
	t        *testing.T
	messages chan paho.Message
	lost     chan struct{} // closed when the server has ended the connection
}

func (n *node) paho(user account, id string) *pahoClient {
	c := &pahoClient{t: n.t, messages: make(chan paho.Message, 100), lost: make(chan struct{})}
	o := paho.NewClientOptions().AddBroker("ssl://" + n.mqtt).SetTLSConfig(n.tls).SetProtocolVersion(4).SetAutoReconnect(false)
	o.SetClientID(id).SetUsername(user.Username).SetPassword(user.Password).SetCleanSession(false).SetWill(id+"/will", "gone", 2, false)
	o.SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { c.messages <- m })
	o.SetConnectionLostHandler(func(paho.Client, error) { close(c.lost) })
	require.EventuallyOK(n.t, timeout, id+" is connected", func() error {
		c.Client = paho.NewClient(o)
		token := c.Connect()
		awaitValue(n.t, "CONNACK", token.Done())
		return token.Error()
	})
	n.t.Cleanup(func() { c.Disconnect(0) })
	return c
}

func (c *pahoClient) wait(token paho.Token) {
	c.t.Helper()
	awaitValue(c.t, "an acknowledgement", token.Done())
	require.OK(c.t, token.Error())
}

func awaitValue[T any](t *testing.T, what string, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(timeout):
		t.Fatalf("waiting for %s in vain", what)
	}
	return value
}
