package auth

import (
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Predates reports whether a queued or retained message is about a deleted device whose id now belongs to
// one of the client's devices. received is when the engine accepted the message, or 0 if that is not recorded.
// A message that an earlier release has stored without a time is older than any reuse.
func (g *Grant) Predates(n topic.Name, received int64) bool {
	if len(g.reused) == 0 {
		return false
	}
	if MapTopic(g.templates, n).In(func(name string) bool { return g.reused[name] > max(received, 0) }) {
		return true
	}
	levels := strings.SplitN(n.String(), "/", 6)
	if len(levels) < 6 || levels[1] != "type" || levels[3] != "id" {
		return false
	}
	if received <= 0 && levels[0] != "iot-2" && levels[0] != "iotdm-1" {
		return false // earlier releases recorded no time for other topics
	}
	reused, found := g.reused[levels[2]+":"+levels[4]]
	return found && received < reused
}
