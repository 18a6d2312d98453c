package cluster

import (
	"context"
	"net"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// A Node is a member, for the calls that Config.NodeCalls adds.
type Node struct {
	Name string // for people
	Dial rpc.Dial
}

// Nodes returns all storing nodes, including this one.
func (c *Cluster) Nodes() []Node {
	var all []Node
	for _, m := range c.roster.get().Members {
		dial := func(ctx context.Context) (net.Conn, error) { return c.dialNode(ctx, m.ID, serviceNode, 0) }
		all = append(all, Node{Name: m.String(), Dial: dial})
	}
	return all
}

// HoldMembers keeps nodes from joining and leaving until release is called. So a secret that
// is given to all Nodes meanwhile reaches every later member through Config.Secret, and no
// node that was removed before. It refuses while a node is leaving.
func (l *Leader) HoldMembers() (release func(), err error) {
	l.c.editing.Lock()
	for _, m := range l.c.roster.get().Members {
		if m.Leaving {
			l.c.editing.Unlock()
			return nil, errs.E(errs.Conflict, "%v is still leaving the cluster; try again when keepmq cluster status no longer shows it", m)
		}
	}
	return l.c.editing.Unlock, nil
}

// linkTo opens a link for calls to a storing node. It fails at once if that is out of contact.
func (c *Cluster) linkTo(ctx context.Context, id uint64) (*rpc.Conn, error) {
	if !c.Answers(id) {
		return nil, errs.E(errs.Unavailable, "node %d does not answer", id)
	}
	nc, err := c.dialNode(ctx, id, serviceNode, 0)
	if err != nil {
		return nil, err
	}
	return rpc.Open(nc, nil), nil
}

// callNode makes one call to a storing node.
func callNode[In, Out any](ctx context.Context, c *Cluster, id uint64, m rpc.Method[In, Out], in In) (out Out, err error) {
	link, err := c.linkTo(ctx, id)
	if err != nil {
		return out, err
	}
	defer link.Close()
	return m.Call(ctx, link, in)
}
