package desk

import (
	"context"
	"crypto/tls"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/server"
)

// An Endpoint is a data folder, and how MQTT clients reach the server that runs in it.
type Endpoint struct {
	T       testing.TB
	Dir     string
	Broker  string // address
	TLS     *tls.Config
	Welcome server.Welcome                      // of the first start
	User    struct{ Username, Password string } // "someone" in the organisation plain1
}

// An Account is how somebody connects.
type Account struct{ Client, User, Password string }

// Someone returns the account of the MQTT user, with a client id.
func (e *Endpoint) Someone(client string) Account {
	return Account{client, e.User.Username, e.User.Password}
}

// Raw makes a connection for a single question. The answer is nil if there was
// none.
func (e *Endpoint) Raw(a Account, v mqtt.Version, clean bool, expiry uint32) (*Wire, *mqtt.Connack) {
	e.T.Helper()
	c, ack, err := e.Ask(a, v, clean, expiry)
	if err != nil {
		e.T.Fatal(err)
	}
	return c, ack
}

// Ask is Raw for a server that may be unreachable.
func (e *Endpoint) Ask(a Account, v mqtt.Version, clean bool, expiry uint32) (*Wire, *mqtt.Connack, error) {
	c, err := Dial(context.Background(), strings.Replace(e.Broker, "127.0.0.1", "localhost", 1), e.TLS, v)
	if err != nil {
		return nil, nil, err
	}
	p := &mqtt.Connect{Version: v, CleanStart: clean, ClientID: a.Client, Username: mqtt.Some(a.User), Password: mqtt.Credential(a.Password)}
	if v >= mqtt.V5 {
		p.Properties.SessionExpiry = mqtt.Some(expiry)
	}
	c.Write(p)
	ack, _ := c.Next().(*mqtt.Connack)
	return c, ack, nil
}
