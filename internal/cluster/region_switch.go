package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// A switch is a series of ordinary Raft membership changes, so an interruption at any point loses nothing. In each
// group, the new region's replicas get votes, one of them gets the leadership, and the old region's replicas lose their votes.

const (
	switchRegion  rpc.Method[string, none] = "switch"
	checkTakeover rpc.Method[bool, int64]  = "check-takeover" // as Config.CheckTakeover, with Unix milliseconds or 0

	// takeoverWait is how long a command waits for the new primary region to serve.
	takeoverWait = 5 * time.Minute
)

var errSwitching = errs.E(errs.Conflict, "the regions are being switched; try again when keepmq cluster status no longer says so")

// Switch makes the standby region the primary, and waits until it serves alone.
func (c *Client) Switch(ctx context.Context, region string) error {
	if _, err := switchRegion.Call(ctx, c.link, region); err != nil {
		return err
	}
	return c.AwaitPrimary(ctx, region)
}

// AwaitPrimary waits until a region serves all groups. The node may restart meanwhile.
func (c *Client) AwaitPrimary(ctx context.Context, region string) error {
	ctx, cancel := context.WithTimeout(ctx, takeoverWait)
	defer cancel()
	for sleep.For(ctx, maintainEvery) {
		s, err := c.Status(ctx)
		if err != nil {
			c.reconnect(ctx)
			continue
		}
		changing := s.Standby != nil && (s.Standby.Switching || s.Standby.Promoting)
		if cmp.Or(s.Region, FirstRegion) == region && !changing && !slices.ContainsFunc(s.Groups, func(g health.Group) bool { return g.Leader == 0 }) {
			return nil
		}
	}
	return errs.E(errs.Unavailable, "region %s has not taken over yet, and keeps trying; see keepmq cluster status", region)
}

func (c *Client) reconnect(ctx context.Context) {
	if again, err := Connect(ctx, c.dir); err == nil {
		_ = c.Close() // it is broken
		*c = *again
	}
}

func (c *Cluster) switchRegion(ctx context.Context, region string) (none, error) {
	if r := c.roster.get(); r.isStandby(c.id) && c.minority() != nil {
		return none{}, errs.E(errs.Unavailable, "a switch needs both regions, and %s does not answer; if it is lost, run: keepmq cluster promote %s",
			r.primary(), r.standby())
	}
	return toControl(c, switchRegion)(ctx, region)
}

func (a admin) switchRegion(ctx context.Context, region string) (none, error) {
	before := a.c.roster.get()
	if region == before.primary() {
		return none{}, nil // the command may be repeated
	}
	if err := before.checkStandby(region); err != nil {
		return none{}, err
	}
	if !before.Switching { // otherwise the operator is reversing a switch
		if err := a.c.checkSwitch(ctx, before); err != nil {
			return none{}, err
		}
	}
	return none{}, a.edit(func(r *roster) error {
		if err := r.checkStandby(region); err != nil {
			return err
		}
		if !r.Switching && !sameReplicas(before, r) {
			return errs.E(errs.Conflict, "nothing was switched: replicas are moving; try again when keepmq cluster status is healthy")
		}
		target := fmt.Sprintf("from region %s to %s", r.primary(), region)
		r.Primary, r.Switching = region, true
		return a.Audit(ctx, a.from, "cluster.switch", target)
	})
}

func sameReplicas(a, b *roster) bool {
	return slices.EqualFunc(a.Placement, b.Placement, func(x, y placedGroup) bool { return slices.Equal(x.Replicas, y.Replicas) })
}

// checkSwitch returns an error unless the standby can take over now.
func (c *Cluster) checkSwitch(ctx context.Context, r *roster) error {
	v := c.view(r)
	if !v.allLed() {
		return errs.E(errs.Unavailable, "a group has no leader; see keepmq cluster status, and try again")
	}
	if problems := c.status(v).StandbyProblems(); len(problems) > 0 {
		return errs.E(errs.Conflict, "nothing was switched: %s; %s", problems[0].What, problems[0].Remedy)
	}
	if _, err := c.checkTakeovers(ctx, r.stayingIn(r.standby()), true); err != nil {
		return err
	}
	return c.AwaitStandby(ctx)
}

// checkTakeovers runs Config.CheckTakeover on some nodes, and returns the earliest of their times.
func (c *Cluster) checkTakeovers(ctx context.Context, nodes []uint64, planned bool) (state time.Time, _ error) {
	for _, id := range nodes {
		at, err := callNode(ctx, c, id, checkTakeover, planned)
		if err != nil {
			return state, errs.E(errs.Conflict, "%v cannot take over: %v", c.roster.get().byID(id), err)
		}
		if state.IsZero() || timeOf(at).Before(state) {
			state = timeOf(at)
		}
	}
	return state, nil
}

func (c *Cluster) checkTakeover(ctx context.Context, planned bool) (int64, error) {
	if c.cfg.CheckTakeover == nil {
		return 0, nil
	}
	state, err := c.cfg.CheckTakeover(ctx, planned)
	return max(state.UnixMilli(), 0), err
}

// successor returns the node of the new primary region that takes a group from this one. It
// returns 0 until all replicas there that keep up know that they vote.
func (c *Cluster) successor(s health.Cluster, group int) uint64 {
	own := c.localStatus(group)
	for _, r := range s.Groups[group].Replicas {
		if !r.Voter && !r.Leaving && slices.Contains(own.Following, r.Node) {
			return 0
		}
	}
	if to := home(s, group); slices.Contains(own.Voters, to) {
		return to
	}
	return 0
}

// finishSwitch ends a switch once only the new primary region votes.
func (l *Leader) finishSwitch(v view) error {
	for n := range v.allGroups() {
		leader, led := v.leader(n)
		if leader == 0 || v.seen[leader].RosterVersion < v.Version || slices.ContainsFunc(led.Voters, v.isStandby) {
			return nil
		}
	}
	return l.editVersion(v.Version, func(r *roster) error {
		r.Switching = false
		return nil
	})
}
