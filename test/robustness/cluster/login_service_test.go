package cluster

import (
	"encoding/json"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// The clients of a login service get in through every node and broker, outlast a failover, and are cut off everywhere.
func TestLoginService(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{config: "routes: {allow: [127.0.0.1/32]}", admitBrokers: true})
	s.addBrokers(1)
	service, org, b := logintest.New(t), s.users[0].org, s.brokers[0]
	service.Answer(`{"result": "allow", "acl": {"all": ["site/${username}"]}}`)
	path := "/orgs/" + org
	s.nodes[0].call("POST", path+"/login-services", object{"name": "fleet", "format": "emqx", "url": service.URL, "ca": service.CA()}, nil)
	s.nodes[0].keepmq("type", "create", "pump", "--org", org, "--events", "site/{device}")
	pump := func(name string) account {
		return account{Username: org + "/" + name, Password: logintest.Password(name)}
	}
	shows := func(part, pattern string) {
		t.Helper()
		require.EventuallyOK(t, timeout, part+" shows "+pattern, func() error {
			var answer json.RawMessage
			err := s.nodes[0].do(s.token, "GET", path+part, nil, &answer)
			return errors.Join(err, matches(pattern, string(answer)))
		})
	}

	var stolen []*conn
	for _, n := range append([]*node{b}, s.nodes...) {
		c := n.client(pump("stolen").as(n.name()))
		require.OK(t, expect(c.subscribe("site/other", 0) != nil, "a topic beyond the acl is allowed"))
		stolen = append(stolen, c)
	}
	began := time.Now()
	s.nodes[1].call("POST", path+"/locks", object{"kind": "principal", "target": "user:stolen", "reason": "stolen"}, nil)
	for _, c := range stolen {
		_, err := next[*mqtt.Publish](c)
		require.OK(t, matches("DISCONNECT 0x98: locked", err))
	}
	s.within(time.Second, began, "locked out everywhere")

	willed := pump("p1").as("p1")
	willed.Will = &mqtt.Will{Topic: "site/p1", Payload: []byte(`{"gone": true}`), QoS: 1, Retain: true}
	c := b.client(willed)
	require.OK(t, expect(c.publish("site/other", "{}", false) != nil, "a topic beyond the acl is allowed"))
	shows("/alerts", `message.dropped.*fleet:p1.*site/other`)
	require.OK(t, c.publish("site/p1", `{"bar": 1}`, false))
	shows("/devices?state=online", `"p1"`)
	shows("/login-services/fleet/clients", `"p1"`)
	service.Handle(http.NotFound)
	_, err := b.connect(pump("p2").as("p2"), timeout)
	require.OK(t, matches("CONNACK 0x88", err))
	leader := s.leader(0)
	leader.kill()
	leader.start()
	s.served(leader)
	require.OK(t, c.publish("site/p1", `{"bar": 2}`, false))
	shows("/readings?device=pump:p1&channel=bar", `"value":2`)

	service.Answer(logintest.Allow)
	s.nodes[0].call("PATCH", path+"/login-services/fleet", object{"adopt": true}, nil)
	shows("/retained", "site/p1") // a change is no revocation, so the will is published
	b.client(pump("p1").as("p1"))
	shows("/users/p1", `"p1"`)
}
