package route

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Loops between topics are refused when a route is saved. Those through a bridge or Kafka cannot be seen
// from here, so a message that may come back has a user property for each route that it has passed.
const (
	hopProperty = "keepmq-route"
	maxHops     = 4
	// fromServer is the value of an additional such property, on a message that the server itself first published.
	fromServer = "server"
)

var errLoop = errs.E(errs.Invalid, "to: messages on this topic would come back to the route, directly or through other routes; "+
	"choose a topic that from does not match")

// checkLoop refuses a plan whose messages would come back to it through the other routes.
func checkLoop(p *plan, others []*record) error {
	if p.topic == nil || p.inbound != nil {
		return nil
	}
	passed := make([]bool, len(others))
	for reached := []topic.Filter{p.topic.filter}; len(reached) > 0; reached = reached[1:] {
		if reached[0].Overlaps(p.filter) {
			return errLoop
		}
		for i, other := range others {
			from, to, ok := betweenTopics(other.Spec)
			if ok && !passed[i] && reached[0].Overlaps(from) {
				passed[i] = true
				reached = append(reached, to)
			}
		}
	}
	return nil
}

// betweenTopics returns the filters of a route that reads from topics and writes to topics.
func betweenTopics(spec Spec) (from, to topic.Filter, ok bool) {
	text, isTopic := strings.CutPrefix(spec.To, topicScheme)
	if !isTopic || strings.Contains(spec.From, "://") {
		return from, to, false
	}
	from, err := topic.ParseFilter(spec.From)
	if err != nil {
		return from, to, false
	}
	t, err := parseTemplate(text)
	if err != nil {
		return from, to, false
	}
	return from, t.filter, true
}

// addHop returns the user properties of a message that passes a route, and whether the server first published it.
func addHop(in *delivery.Input, route string) (properties []mqtt.UserProperty, derived bool, err error) {
	hops := 0
	for _, p := range in.Properties.User {
		switch {
		case p.Key != hopProperty:
		case p.Value == route:
			return nil, false, errs.E(errs.Invalid, "the message has passed this route before: it is in a loop through a bridge or Kafka")
		case p.Value == fromServer:
			derived = true
		default:
			hops++
		}
	}
	if hops >= maxHops {
		return nil, false, errs.E(errs.Invalid, "the message has passed %d routes already, which is the limit", maxHops)
	}
	properties = append(slices.Clip(in.Properties.User), mqtt.UserProperty{Key: hopProperty, Value: route})
	if hops == 0 && !derived && in.From.Kind == auth.System {
		return append(properties, mqtt.UserProperty{Key: hopProperty, Value: fromServer}), true, nil
	}
	return properties, derived, nil
}
