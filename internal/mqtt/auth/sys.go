package auth

import (
	"regexp"
	"strings"
)

// IsSys reports whether a topic or filter is in the tree $SYS. No other filter matches
// anything there [MQTT-4.7.2-1].
func IsSys(s string) bool {
	rest, ok := strings.CutPrefix(s, "$SYS")
	return ok && (rest == "" || rest[0] == '/')
}

// IsBridgeState reports whether topic is where a Mosquitto bridge announces that it is
// up or down. It does so with QoS 1 on every connect, and in its will.
func IsBridgeState(topic string) bool {
	name, ok := strings.CutPrefix(topic, "$SYS/broker/connection/")
	return ok && strings.HasSuffix(name, "/state")
}

// ServerOnly reports whether only the server may publish on a topic, whatever a client's
// rules say. Otherwise a client could forge its organisation's statistics.
func ServerOnly(topic string) bool {
	name, ok := strings.CutPrefix(topic, "$SYS/broker/")
	return ok && statistics.MatchString(name)
}

// statistics matches the topics that the broker publishes below $SYS/broker. Adding one takes it away from clients.
var statistics = regexp.MustCompile(`^(uptime|version|subscriptions/count|retained messages/count|messages/stored` +
	`|clients/(connected|active|disconnected|inactive|total|maximum)|store/messages/(count|bytes)` +
	`|(messages|publish/messages|bytes)/(received|sent)|load/(messages|publish|bytes)/(received|sent)/(1|5|15)min)$`)
