package clients

import (
	"fmt"
	"testing"
)

// The specification's own example, whose root is not the provider's name, works with a rule. Its first value precedes its announcement.
func TestHomeRootByRule(t *testing.T) {
	t.Parallel()
	s := start(t)
	h, keepmq := s.household(t, map[string]any{}), s.command(t)
	keepmq("history", "enable", "--org", h.id)
	lamp, rival, phone := h.member(t, "lamp", "provider"), h.member(t, "rival", "provider"), h.member(t, "phone", "actor")
	for _, user := range []string{"lamp", "rival"} {
		keepmq("user", "set", user, "--rule", "allow publish lightbulb/#", "--org", h.id)
	}
	const version, kitchen = "mqttv311", `{"name":"Kitchen","type":"light","features":{"on":{},"brightness":{}},"root":"lightbulb/kitchen"}`
	orders := h.live(t, lamp, version, "current/lightbulb/kitchen/reachable", "--will-payload", "0", "-t", "desired/lightbulb/kitchen/+")
	h.keep(t, lamp, version, "current/lightbulb/kitchen/brightness", "40")
	h.keep(t, lamp, version, "device/k1", kitchen)
	h.keep(t, lamp, version, "current/lightbulb/kitchen/brightness", "70")
	h.awaitReadings(t, "hemtjanst:k1", "brightness", 40, 70)
	h.mustPub(t, phone, "-q", "2", "-t", "desired/lightbulb/kitchen/on", "-m", "1")
	same(t, "order", orders.line("= "), "desired/lightbulb/kitchen/on|2|0|1")

	taker := newBridgeEnd(t, "KeepMQ", h.mqttAddress(), h.TLS(), rival)
	for name, reason := range map[string]string{"device/k1": "belongs to another", "device/k2": "another user's device"} {
		contains(t, fmt.Sprint(taker.publisher.Publish(t.Context(), retain(name, kitchen, 1))), reason)
	}
}
