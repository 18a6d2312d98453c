// Package localmqtt reads what devices publish to an MQTT broker at the site, such as
// the Mosquitto behind Zigbee2MQTT or Tasmota. It never publishes.
//
// Each source has a persistent [Session] at its broker, which outlives connections, versions of
// the configuration and the agent's process. [Sessions] says which source has which.
package localmqtt

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

const (
	maxPacket = 1 << 20
	keepAlive = 15 * time.Second
	// dialWithin is short, because TCP asks a host that is off ever more rarely.
	dialWithin = 10 * time.Second

	// The client ids that the agent makes have 22 letters and digits. Every broker must accept
	// up to 23 [MQTT-3.1.3-5].
	clientIDPrefix = "keepmq"
	clientIDSuffix = 16 // characters
)

// A Broker is a local broker, and how to sign in to it.
type Broker struct {
	Source   plan.Source
	Password secret.String
	Roots    *x509.CertPool // nil: the system's
}

// randomClientID returns an id that takes over no session.
func randomClientID() string { return clientIDPrefix + rand.Text()[:clientIDSuffix] }

// dial connects. The caller acknowledges the messages that it receives.
func (b *Broker) dial(ctx context.Context, clientID string, clean bool) (*client.Client, error) {
	config := client.Config{Address: b.Source.Target, Version: mqtt.V311, ClientID: clientID,
		Username: b.Source.Username, Password: b.Password, Dial: dialTCP,
		CleanStart: clean, KeepAlive: keepAlive, MaxPacketSize: maxPacket, Truncate: true, BufferBytes: maxPacket, Relay: true}
	if b.Source.Protocol == plan.PlainMQTT {
		config.Plaintext = true
	} else {
		config.TLS = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: b.Roots}
	}
	c, err := client.Dial(ctx, config)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		err = fmt.Errorf("%w; name the broker's CA in ca_file", err)
	}
	return c, err
}

// Discover listens to all topics for a while, and returns the values it saw.
func (b *Broker) Discover(ctx context.Context, listen time.Duration) (found []plan.Finding, err error) {
	c, err := b.dial(ctx, randomClientID(), true)
	if err != nil {
		return nil, err
	}
	defer c.Abort()
	if _, err := c.Subscribe(ctx, mqtt.Subscription{Filter: "#"}); err != nil {
		return nil, fmt.Errorf("cannot subscribe to #: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, listen)
	defer cancel()
	for seen := map[string]bool{}; len(found) <= plan.MaxPoints; {
		m, err := c.Receive(ctx)
		if err != nil {
			return found, c.Err()
		}
		all := parse(m.Payload).values
		for _, path := range slices.Sorted(maps.Keys(all)) {
			keys := fmt.Sprintf("topic: %q", m.Topic)
			if path != "" {
				keys += fmt.Sprintf(", field: %q", path)
			}
			if !seen[keys] && all[path] != nil {
				seen[keys] = true
				found = append(found, plan.Finding{Name: m.Topic + "." + path, Keys: keys, Value: all[path]})
			}
		}
	}
	return found, nil
}
