package node

import (
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

var errStopping = errs.E(errs.Unavailable, "this node is stopping; try another node")

// electionTime is how long a node stays ready without control. An election concerns all nodes
// at once, and a load balancer must not give up on all of them.
const electionTime = 5 * time.Second

// ready returns nil while a load balancer should send clients to this node of a cluster, and
// otherwise the reason, which anybody may read. It never waits.
func (f *front) ready() error {
	if f.stopping.Load() {
		return errStopping
	}
	m := f.member
	if err := m.checkPrimary(); err != nil {
		return err
	}
	unleased, why := f.link.Unleased()
	if why != nil && (!m.started.Load() || unleased > electionTime) {
		return why
	}
	if why != nil {
		return m.cluster.Minority()
	}
	// Later, one group without a leader must not take the nodes away from all other groups.
	if !m.started.Load() {
		if err := m.sessions.Linked(); err != nil {
			return err
		}
		m.started.Store(true)
	}
	return nil
}
