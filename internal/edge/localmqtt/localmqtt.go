// Package localmqtt reads what devices publish to an MQTT broker at the site, such as
// the Mosquitto behind Zigbee2MQTT or Tasmota. It connects with TLS and never publishes.
package localmqtt

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/client"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/secret"
	"github.com/keepmq/keepmq/internal/userfile"
)

const (
	maxPacket  = 1 << 20
	maxPayload = 64 << 10 // that is parsed
)

// A Broker is a local broker, and how to sign in to it.
type Broker struct {
	Source   plan.Source
	Password secret.String
	Roots    *x509.CertPool // nil: the system's
}

func (b *Broker) dial(ctx context.Context) (*client.Client, error) {
	c, err := client.Dial(ctx, client.Config{Address: b.Source.Target, TLS: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: b.Roots},
		Version: mqtt.V311, ClientID: "keepmq" + rand.Text()[:16], Username: b.Source.Username, Password: b.Password,
		CleanStart: true, KeepAlive: 15 * time.Second, MaxPacketSize: maxPacket, BufferBytes: maxPacket})
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		err = fmt.Errorf("%w; name the broker's CA in ca_file", err)
	}
	return c, err
}

// Run reports the source's points as their messages arrive, until ctx ends or the
// connection fails. It skips retained messages, whose age is unknown.
func (b *Broker) Run(ctx context.Context, report plan.Report) error {
	c, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Abort()
	points := map[string][]int{}
	var subs []mqtt.Subscription
	for i, p := range b.Source.Points {
		if points[p.Topic] == nil {
			subs = append(subs, mqtt.Subscription{Filter: p.Topic, QoS: 1})
		}
		points[p.Topic] = append(points[p.Topic], i)
	}
	wait, cancel := context.WithTimeout(ctx, 30*time.Second)
	codes, err := c.Subscribe(wait, subs...)
	cancel()
	if len(codes) != len(subs) {
		return fmt.Errorf("cannot subscribe: %w", err)
	}
	var samples []plan.Sample
	fail := func(name, fault string) {
		for _, i := range points[name] {
			samples = append(samples, plan.Sample{Point: i, Fault: fault})
		}
	}
	heard := map[string]time.Time{}
	for i, sub := range subs {
		if codes[i].IsError() {
			fail(sub.Filter, "the broker refuses the subscription; check its ACL")
		} else {
			heard[sub.Filter] = time.Now()
		}
	}
	for {
		report(samples)
		samples = nil
		wait, cancel := context.WithTimeout(ctx, time.Second)
		m, err := c.Receive(wait)
		cancel()
		if err != nil && (ctx.Err() != nil || c.Err() != nil) {
			return fmt.Errorf("the connection ended: %w", err)
		}
		if err == nil && !m.Retain && points[m.Topic] != nil {
			heard[m.Topic], samples = time.Now(), b.pick(points[m.Topic], m.Payload)
		}
		for name, at := range heard {
			if time.Since(at) > b.Source.Timeout {
				delete(heard, name)
				fail(name, fmt.Sprintf("no message for %v; check the device and the topic", b.Source.Timeout))
			}
		}
	}
}

func (b *Broker) pick(points []int, payload []byte) (samples []plan.Sample) {
	all := fields(payload)
	for _, i := range points {
		x := plan.Sample{Point: i, Value: all[b.Source.Points[i].Field]}
		if len(payload) > maxPayload {
			x.Fault = "the message is larger than 64 KiB"
		} else if x.Value == nil {
			x.Fault = "the message has no value there; check field"
		}
		samples = append(samples, x)
	}
	return samples
}

// fields returns the values in a payload by their paths, such as "energy.phases.0". A bare
// number or text has the path "".
func fields(payload []byte) map[string]any {
	all := map[string]any{}
	if len(payload) > maxPayload {
		return all
	}
	payload = bytes.Trim(userfile.Text(payload), " \t\r\n\x00")
	var v any
	if json.Unmarshal(payload, &v) != nil && utf8.Valid(payload) && len(payload) > 0 {
		v = string(payload)
	}
	flatten(all, "", v)
	return all
}

var decimal = regexp.MustCompile(`^-?(0|[1-9]\d{0,14})(\.\d+)?$`)

func flatten(all map[string]any, path string, v any) {
	if len(path) > 250 {
		return
	}
	switch x := v.(type) {
	case map[string]any:
		for key, inner := range x {
			flatten(all, path+"."+key, inner)
		}
	case []any:
		for i, inner := range x {
			flatten(all, path+"."+strconv.Itoa(i), inner)
		}
	case string, float64, bool:
		if s, ok := v.(string); ok && decimal.MatchString(s) {
			v, _ = strconv.ParseFloat(s, 64)
		}
		all[strings.TrimPrefix(path, ".")] = v
	}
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
		all := fields(m.Payload)
		for _, path := range slices.Sorted(maps.Keys(all)) {
			keys := fmt.Sprintf("topic: %q", m.Topic)
			if path != "" {
				keys += fmt.Sprintf(", field: %q", path)
			}
			if !seen[keys] {
				seen[keys], found = true, append(found, plan.Finding{Name: m.Topic + "." + path, Keys: keys, Value: all[path]})
			}
		}
	}
	return found, nil
}
