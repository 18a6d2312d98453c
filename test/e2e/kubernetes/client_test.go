package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A user is the first administrator of an installation, with an MQTT account. It knows the
// server by the name of its Service, whichever pod it talks to.
type user struct {
	t         *testing.T
	tls       *tls.Config
	token     string
	account   struct{ Username, Password string }
	published int
}

// signIn follows the chart's notes.
func signIn(p *pod) *user {
	t := p.k.t
	var w server.Welcome
	await(t, "keepmq welcome shows the first sign-in", func() error {
		out, err := p.exec("welcome", "--json")
		return errors.Join(err, contains(out, "sign_in_url"), json.Unmarshal([]byte(out), &w))
	})
	roots, err := os.ReadFile(filepath.Join(p.root, w.CAFile))
	require.OK(t, err)
	u := &user{t: t, tls: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "mq." + p.k.name + ".svc", MinVersion: tls.VersionTLS12}}
	u.tls.RootCAs.AppendCertsFromPEM(roots)
	var session struct{ Token string }
	require.OK(t, u.call(p, "POST", "/sign-in", object{"code": w.LoginCode}, &session))
	u.token = session.Token
	require.OK(t, u.call(p, "POST", "/orgs", object{"id": "fleet1", "profile": "plain"}, nil))
	require.OK(t, u.call(p, "POST", "/orgs/fleet1/users", object{"name": "tester"}, &u.account))

	away := u.connect(p, "away", nil)
	defer away.Disconnect(1000)
	require.OK(t, result(away.Subscribe("kept", 1, nil)))
	return u
}

func (u *user) call(p *pod, method, path string, in, out any) error {
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: u.tls, DisableKeepAlives: true}}
	return call(client, u.token, method, "https://"+p.address("https")+"/api/v1"+path, in, out)
}

func result(token paho.Token) error {
	if !token.WaitTimeout(timeout / 4) {
		return errors.New("the server does not answer")
	}
	return token.Error()
}

// connect resumes a persistent session.
func (u *user) connect(p *pod, id string, receive paho.MessageHandler) paho.Client {
	u.t.Helper()
	o := paho.NewClientOptions().AddBroker("tls://" + p.address("mqtt")).SetTLSConfig(u.tls).SetAutoReconnect(false)
	o.SetClientID(id).SetUsername(u.account.Username).SetPassword(u.account.Password)
	o.SetProtocolVersion(4).SetCleanSession(false).SetDefaultPublishHandler(receive)
	c := paho.NewClient(o)
	await(u.t, "the client connects", func() error { return result(c.Connect()) })
	return c
}

// publish has each pod acknowledge ten messages for the client that is away. A group may move
// meanwhile, so it sends again what got no answer.
func (u *user) publish(pods ...*pod) {
	u.t.Helper()
	for _, p := range pods {
		last := u.published + 10
		await(u.t, "the messages are acknowledged", func() error {
			c := u.connect(p, "writer", nil)
			defer c.Disconnect(1000)
			for ; u.published < last; u.published++ {
				if err := result(c.Publish("kept", 1, false, fmt.Sprint(u.published))); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// receiveAll checks that the client that was away gets every message.
func (u *user) receiveAll(p *pod) {
	u.t.Helper()
	var received sync.Map
	receive := func(_ paho.Client, m paho.Message) { received.Store(string(m.Payload()), true) }
	c := u.connect(p, "away", receive)
	defer func() { c.Disconnect(1000) }()
	await(u.t, "all messages have arrived", func() error {
		if !c.IsConnected() {
			c = u.connect(p, "away", receive)
		}
		for i := range u.published {
			if _, ok := received.Load(fmt.Sprint(i)); !ok {
				return fmt.Errorf("message %d of %d is missing", i, u.published)
			}
		}
		return nil
	})
}

// awaitHealthy waits until the cluster has that many nodes and no problem, and each leads a group.
func (u *user) awaitHealthy(p *pod, count int) (c health.Cluster) {
	u.t.Helper()
	await(u.t, "the cluster is healthy and balanced", func() error {
		c = health.Cluster{}
		if err := u.call(p, "GET", "/cluster", nil, &c); err != nil {
			return err
		}
		good := len(c.Nodes) == count && len(c.Problems) == 0
		for _, n := range c.Nodes {
			good = good && len(n.Leads) > 0
		}
		if !good {
			return fmt.Errorf("%+v", c)
		}
		return nil
	})
	return c
}
