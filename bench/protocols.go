package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// protocolRows measure what goes beyond MQTT 3.1.1 with QoS 0 and 1 over TLS.
func protocolRows() []row {
	return []row{
		{"mqtt5", "fan-in 200 → 4, QoS 1, MQTT 5 with properties", withFeature(featureMQTT5, withProperties(fanIn(1)))},
		{"mqtt5-fan-out", "fan-out 1 → 500, QoS 1, MQTT 5 with properties", withFeature(featureMQTT5, withProperties(fanOut(1)))},
		{"qos2", "fan-in 200 → 4, QoS 2", withFeature(featureQoS2, fanIn(2))},
		{"qos2-fan-out", "fan-out 1 → 500, QoS 2", withFeature(featureQoS2, fanOut(2))},
		{"shared", "200 → a shared subscription of 4, QoS 1", withFeature(featureShared, sharedGroup(fanIn(1)))},
		{"websocket", "fan-in 200 → 4, QoS 1, WebSocket", withFeature(featureWebSocket, fanIn(1))},
		{"websocket-fan-out", "fan-out 1 → 500, QoS 1, WebSocket", withFeature(featureWebSocket, fanOut(1))},
		{"idle-websocket", "idle WebSocket connections", idleWebSocket},
	}
}

// A feature is a part of MQTT that not every peer has.
type feature string

const (
	featureMQTT5     feature = "MQTT 5"
	featureQoS2      feature = "QoS 2"
	featureShared    feature = "shared subscriptions"
	featureWebSocket feature = "WebSocket"
)

// lacking lists the features that a peer does not have, by its name.
var lacking = map[string][]feature{
	"NATS":         {featureMQTT5, featureShared},
	relay{}.Name(): {featureMQTT5, featureQoS2, featureShared, featureWebSocket},
}

// withProperties has a shape's clients speak MQTT 5, and its messages carry a content
// type and a user property.
func withProperties(s shape) shape {
	properties := mqtt.Properties{
		ContentType:    mqtt.Some("application/json"),
		UserProperties: []mqtt.UserProperty{{Key: "site", Value: "plant-7"}},
	}
	s.version = mqtt.V5
	s.properties = properties.Carried()
	return s
}

// sharedGroup has the subscribers of a fan-in share one subscription to all its topics.
func sharedGroup(s shape) shape {
	s.filter = func(int) string { return "$share/group/bench/in/#" }
	return s
}

// withFeature measures a shape at full speed on the peers that have a feature. They run
// in fresh processes, because a WebSocket listener changes how Mosquitto serves all
// its clients, and the state that a peer accumulates here must not slow down other rows.
func withFeature(f feature, s shape) func(context.Context, *bench, *Result) error {
	return func(ctx context.Context, b *bench, r *Result) error {
		own := *b
		own.peers = nil
		for _, p := range b.peers {
			switch {
			case slices.Contains(lacking[p.Name()], f):
				r.Notes = append(r.Notes, fmt.Sprintf("%s has no %s", p.Name(), f))
			case f == featureWebSocket:
				own.peers = append(own.peers, overWebSocket(p))
			default:
				own.peers = append(own.peers, p)
			}
		}
		own.brokers = make([]*Broker, len(own.peers))
		remove, err := own.startAll(ctx)
		defer remove()
		if err != nil {
			return err
		}
		return saturation(s)(ctx, &own, r)
	}
}

// noteDuplicates counts the messages that a round with QoS 2 delivered twice. A duplicate from KeepMQ fails the row.
func (r *Result) noteDuplicates(peer string, m round) {
	r.add("duplicates", peer, float64(m.extra))
	if m.extra > 0 && isKeepMQ(peer) {
		r.Failed = true
	}
}
