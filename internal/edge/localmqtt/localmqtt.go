// Package localmqtt reads what devices publish to an MQTT broker at the site, such as
// the Mosquitto behind Zigbee2MQTT or Tasmota. It never publishes.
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
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

const (
	maxPacket       = 1 << 20
	subscribeWithin = 30 * time.Second
	checkEvery      = time.Second // for silent topics
)

// A Broker is a local broker, and how to sign in to it.
type Broker struct {
	Source   plan.Source
	Password secret.String
	Roots    *x509.CertPool // nil: the system's

	points *points // outlives a connection
}

func (b *Broker) dial(ctx context.Context) (*client.Client, error) {
	config := client.Config{Address: b.Source.Target, Version: mqtt.V311, ClientID: "keepmq" + rand.Text()[:16],
		Username: b.Source.Username, Password: b.Password,
		CleanStart: true, KeepAlive: 15 * time.Second, MaxPacketSize: maxPacket, BufferBytes: maxPacket}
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

// Run reports the source's points as their messages arrive, until ctx ends or the
// connection fails. It may be called again.
func (b *Broker) Run(ctx context.Context, report plan.Report) error {
	c, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Abort()
	if b.points == nil {
		b.points, err = newPoints(&b.Source, time.Now())
		if err != nil {
			return err
		}
	}
	refused, err := subscribe(ctx, c, disjoint(b.points.filters))
	if err != nil {
		return err
	}
	report(b.points.subscribed(refused))
	for {
		if err := b.receive(ctx, c, report); err != nil {
			return fmt.Errorf("the connection ended: %w", err)
		}
		report(b.points.silent(time.Now()))
	}
}

// receive reports the messages that arrive until the next check is due.
func (b *Broker) receive(ctx context.Context, c *client.Client, report plan.Report) error {
	period, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	for period.Err() == nil {
		m, err := c.Receive(period)
		if err == nil {
			report(b.points.receive(m.Topic, m.Payload, m.Retain, time.Now()))
		} else if period.Err() == nil {
			return err
		}
	}
	return ctx.Err()
}

// subscribe returns the filters that the broker refuses.
func subscribe(ctx context.Context, c *client.Client, filters []topic.Filter) (refused []topic.Filter, err error) {
	ctx, cancel := context.WithTimeout(ctx, subscribeWithin)
	defer cancel()
	var subscriptions []mqtt.Subscription
	for _, filter := range filters {
		subscriptions = append(subscriptions, mqtt.Subscription{Filter: filter.String(), QoS: 1})
	}
	codes, err := c.Subscribe(ctx, subscriptions...)
	if len(codes) != len(filters) {
		return nil, fmt.Errorf("cannot subscribe: %w", err)
	}
	for i, code := range codes {
		if code.IsError() {
			refused = append(refused, filters[i])
		}
	}
	return refused, nil
}

// Discover listens to all topics for a while, and returns the values it saw.
func (b *Broker) Discover(ctx context.Context, listen time.Duration) (found []plan.Finding, err error) {
	c, err := b.dial(ctx)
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
