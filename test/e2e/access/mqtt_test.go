package access

import (
	"crypto/tls"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A login is what an MQTT client connects with.
type login struct{ client, user, password string }

// An mqttClient makes one request at a time, and receives messages in the background.
type mqttClient struct {
	site    *site
	conn    *tls.Conn
	answers chan mqtt.Packet // every packet but PUBLISH

	mu      sync.Mutex // guards receive
	receive func(topic, payload string)
}

func (s *site) connect(l login) *mqttClient {
	conn, err := tls.Dial("tcp", fmt.Sprint("127.0.0.1:", s.MQTTPort), s.TLS())
	require.OK(s.t, err)
	c := &mqttClient{site: s, conn: conn, answers: make(chan mqtt.Packet, 8), receive: func(string, string) {}}
	var reader sync.WaitGroup
	reader.Go(c.read)
	s.t.Cleanup(func() {
		conn.NetConn().Close()
		reader.Wait()
	})
	connect := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 3600, ClientID: l.client, Username: mqtt.Some(l.user), Password: []byte(l.password)}
	ack, ok := c.ask(connect).(*mqtt.Connack)
	if !ok || ack.Code != mqtt.Success {
		s.t.Fatalf("%s cannot connect: %+v", l.client, ack)
	}
	return c
}

func (c *mqttClient) read() {
	defer close(c.answers)
	r := mqtt.NewReader(c.conn, 1<<20)
	for {
		p, err := r.Packet(mqtt.V5)
		if err != nil {
			return
		}
		message, ok := p.(*mqtt.Publish)
		if !ok {
			c.answers <- p
			continue
		}
		c.mu.Lock()
		c.receive(string(message.Topic), string(message.Payload))
		c.mu.Unlock()
	}
}

// ask sends a packet and returns the server's answer.
func (c *mqttClient) ask(p mqtt.Packet) mqtt.Packet {
	_, err := c.conn.Write(p.Append(nil, mqtt.V5))
	require.OK(c.site.t, err)
	select {
	case answer := <-c.answers:
		return answer
	case <-time.After(timeout):
		c.site.t.Fatalf("no answer to %+v", p)
		return nil
	}
}

func (c *mqttClient) publish(topic, payload string) {
	ack, ok := c.ask(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, PacketID: 1}).(*mqtt.Ack)
	if !ok || ack.Code >= mqtt.UnspecifiedError {
		c.site.t.Fatalf("publish on %s: %+v", topic, ack)
	}
}

// ping returns when all that the server has sent so far has been received.
func (c *mqttClient) ping() {
	if _, ok := c.ask(&mqtt.Pingreq{}).(*mqtt.Pingresp); !ok {
		c.site.t.Fatal("the connection has ended")
	}
}

// subscribeToAll tries the widest filter, and each one that the profile allows to anybody.
func (c *mqttClient) subscribeToAll(receive func(topic, payload string)) {
	c.mu.Lock()
	c.receive = receive
	c.mu.Unlock()
	system := auth.Principal{Org: auth.OrgID(c.site.org), Kind: auth.System, ID: "test"}
	grant, err := profile.Grant(profile.FirstSettings(c.site.profile), profile.Identity{Ref: auth.Ref{Principal: system}})
	require.OK(c.site.t, err)
	subscribe := &mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "#"}}}
	for _, rule := range grant.Rules(auth.Subscribe) {
		subscribe.Subscriptions = append(subscribe.Subscriptions, mqtt.Subscription{Filter: rule.Filter.String()})
	}
	if _, ok := c.ask(subscribe).(*mqtt.Suback); !ok {
		c.site.t.Fatal("no SUBACK")
	}
}
