// Package kafka delivers a route's messages to a Kafka topic exactly once, and reads a topic for an inbound route.
//
// A batch is one transaction. The route's position is committed in it, as the metadata of a consumer
// group's offset, so it needs no topic of its own. The transactional id fences earlier writers.
package kafka

import (
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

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
		Options:    []string{"sasl"},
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
	_, err := mechanisms(c)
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

// mechanisms returns how to sign in: in one way, or not at all.
func mechanisms(c destination.Config) ([]sasl.Mechanism, error) {
	user, password := c.Options.Username, c.Secret.Reveal()
	if user == "" && password == "" && c.Options.SASL == "" {
		return nil, nil
	}
	if user == "" || password == "" {
		return nil, errs.E(errs.Invalid, "SASL needs both a username and a secret")
	}
	switch strings.ToLower(c.Options.SASL) {
	case "", "plain":
		return []sasl.Mechanism{plain.Auth{User: user, Pass: password}.AsMechanism()}, nil
	case "scram-sha-256":
		return []sasl.Mechanism{scram.Auth{User: user, Pass: password}.AsSha256Mechanism()}, nil
	case "scram-sha-512":
		return []sasl.Mechanism{scram.Auth{User: user, Pass: password}.AsSha512Mechanism()}, nil
	}
	return nil, errs.E(errs.Invalid, "sasl must be plain, scram-sha-256 or scram-sha-512")
}
