package doctor

import (
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/server/node"
)

// parts returns the trouble that the server running in a data folder reports about its own parts.
// A node of a cluster reports that trouble among the cluster's problems instead.
func parts(data string) []Finding {
	trouble, running := node.Trouble(data)
	if !running || node.IsMember(data) {
		return nil
	}
	if len(trouble) == 0 {
		return []Finding{good("health", "the server reports no trouble")}
	}
	var all []Finding
	for _, r := range trouble {
		all = append(all, graded("health", r.State, r.Describe(), r.Remedy))
	}
	return all
}

func graded(about string, state health.State, said, fix string) Finding {
	switch state {
	case health.Failed:
		return bad(about, said, fix)
	case health.Working:
		return good(about, said)
	}
	return warn(about, said, fix)
}
