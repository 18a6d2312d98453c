package auth

import (
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Predates reports whether a queued or retained message is about a deleted device whose id one of
// the client's devices has now. received is when the engine took it, or 0 if that is not recorded.
func (g *Grant) Predates(n topic.Name, received int64) bool {
	if len(g.reused) == 0 || received <= 0 {
		return false
	}
	levels := strings.SplitN(n.String(), "/", 6)
	return len(levels) == 6 && levels[1] == "type" && levels[3] == "id" && received < g.reused[levels[2]+":"+levels[4]]
}
