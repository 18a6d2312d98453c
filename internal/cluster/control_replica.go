package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/replica"
)

var (
	errNoControlReplica  = errors.New("no replica of control is available")
	errHasControlReplica = errors.New("this node has its own replica of control")
)

// ReadControl calls fn with this node's replica of the control group, which stays open meanwhile.
// It fails if there is none, or if that is known to differ from the others.
func (c *Cluster) ReadControl(fn func(*replica.Control) error) error {
	err := errNoControlReplica
	local := c.replicas[Control].Load()
	if local == nil {
		return err
	}
	if status, _ := local.Status(); status.Damaged {
		return err
	}
	local.Read(func(m group.Machine) {
		if control, ok := m.(*replica.Control); ok {
			err = fn(control)
		}
	})
	return err
}

// HasControlReplica reports whether this node has a replica of control.
func (c *Cluster) HasControlReplica() bool { return c.replicas[Control].Load() != nil }

// DialLogins connects a node without a replica of control to Config.ServeLogins of a random follower of that group.
// Nodes of earlier releases refuse the connection.
func (c *Cluster) DialLogins(ctx context.Context) (net.Conn, error) {
	if c.HasControlReplica() {
		return nil, errHasControlReplica
	}
	leader, _ := c.findLeader(Control)
	followers := slices.DeleteFunc(c.roster.get().voters(Control), func(id uint64) bool {
		return id == leader || id == c.id || !c.Answers(id)
	})
	if len(followers) == 0 {
		return nil, errNoControlReplica
	}
	return c.dialNode(ctx, followers[rand.IntN(len(followers))], serviceLogins, Control)
}
