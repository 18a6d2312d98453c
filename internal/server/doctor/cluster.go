package doctor

import (
	"cmp"
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/server/node"
)

// cluster asks the node in a data folder what is wrong with its cluster.
func cluster(ctx context.Context, data string) (all []Finding) {
	const about = "cluster"
	if node.WaitingForKey(data) != nil {
		return nil // keyService reports this case
	}
	if err := node.Waiting(data); err != nil {
		return []Finding{bad(about, errs.Message(err), "see: keepmq manual guides/cluster")}
	}
	if !node.IsMember(data) {
		return nil
	}
	c, err := node.ConnectCluster(ctx, data)
	if err != nil {
		return []Finding{warn(about, cmp.Or(errs.Message(err), err.Error()), "")}
	}
	defer c.Close()
	s, err := c.Status(ctx)
	if err != nil {
		return []Finding{bad(about, "this node does not answer: "+err.Error(), "read its log")}
	}
	for _, p := range s.Problems {
		grade := warn
		if p.Outage {
			grade = bad
		}
		all = append(all, grade(about, p.What, p.Remedy))
	}
	if all == nil {
		all = append(all, good(about, fmt.Sprintf("all %d nodes are up to date", len(s.All())-len(s.Brokers))))
	}
	return all
}
