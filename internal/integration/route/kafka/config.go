// Package kafka delivers a route's messages to a Kafka topic exactly once, and reads a topic for an inbound route.
//
// A batch is one transaction. The route's position is committed in it, as the metadata of a consumer
// group's offset, so it needs no topic of its own. The transactional id fences earlier writers.
// With destination.AtLeastOnce there is no transaction, group or position.
package kafka

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// Kind describes this destination.
var Kind = destination.Kind{
	Name:            "Kafka",
	Schemes:         []string{"kafka"},
	Transactional:   true,
	BatchMessages:   1000,
	BatchBytes:      4 << 20,
	BatchWait:       50 * time.Millisecond,
	ForgetsPosition: true,
	Shrinks:         true,
	Check:           check,
	Probe:           probe,
	NeedsReadings:   func(destination.Options) bool { return false },
	New:             func(c destination.Config) destination.Destination { return &writer{connection: newConnection(c)} },
	NewSource:       func(c destination.Config) destination.Source { return &source{connection: newConnection(c)} },
}

const (
	defaultPort = "9093"
	maxBrokers  = 10 // in a URL, beside its host
)

var (
	syntax = destination.Syntax{
		Example:    "kafka://kafka1.example.com:9093/telemetry?broker=kafka2.example.com:9093",
		Parameters: []string{"broker"},
		Options:    []string{"sasl", "certificate", "token_url", "scope", "extensions", "delivery"},
	}
	topicName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)
)

func check(c destination.Config) error {
	if err := syntax.Check(c); err != nil {
		return err
	}
	if name := topic(c); !topicName.MatchString(name) || name == "." || name == ".." {
		return errs.E(errs.Invalid, "the URL must name a topic of at most 249 letters, digits, '.', '_' and '-', as in %s", syntax.Example)
	}
	if _, err := seeds(c); err != nil {
		return err
	}
	if !slices.Contains([]string{"", destination.ExactlyOnce, destination.AtLeastOnce}, c.Options.Delivery) {
		return errs.E(errs.Invalid, "delivery must be %s or %s", destination.ExactlyOnce, destination.AtLeastOnce)
	}
	if _, err := clientCertificate(c); err != nil {
		return err
	}
	_, err := mechanisms(c, nil)
	return err
}

func topic(c destination.Config) string {
	return strings.TrimPrefix(c.URL.Path, "/")
}

// seeds returns the brokers that are asked for the others.
func seeds(c destination.Config) ([]string, error) {
	all := []string{destination.Address(c.URL, defaultPort)}
	for _, broker := range c.URL.Query()["broker"] {
		u, err := url.Parse("kafka://" + broker)
		if err != nil || u.Host != broker || !destination.IsHost(u) || len(all) > maxBrokers {
			return nil, errs.E(errs.Invalid, "the URL may have up to %d parameters broker=HOST:PORT, as in %s", maxBrokers, syntax.Example)
		}
		all = append(all, destination.Address(u, defaultPort))
	}
	return all, nil
}
