package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/placement"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

const (
	requestChecksums rpc.Method[int, uint64]       = "checksums" // takes a group that the node leads, and returns an index
	verifyGroup      rpc.Method[int, Verification] = "verify"
)

const (
	checkEvery = 24 * time.Hour
	checkAgain = time.Hour // after a comparison that did not find all replicas equal, and before the first
	// checkStart is how long a replica may take to reach the index of a checksum.
	checkStart = 30 * time.Second
)

// A Verification is the result of comparing the replicas of a group. It lists them by their nodes.
type Verification struct {
	Group     int      `json:"group"`
	Equal     []uint64 `json:"equal"`     // the majority
	Damaged   []uint64 `json:"damaged"`   // they differ from the majority, and are replaced
	Disputed  []uint64 `json:"disputed"`  // they differ, and there is no majority
	Unchecked []uint64 `json:"unchecked"` // they are down, behind or new, or had nothing to be compared with
}

// OK reports whether all replicas were found equal.
func (v Verification) OK() bool { return len(v.Damaged)+len(v.Disputed)+len(v.Unchecked) == 0 }

// Verify compares the checksums of a group's replicas now. Replicas that differ from the majority are then replaced.
func (c *Client) Verify(ctx context.Context, group int) (Verification, error) {
	return verifyGroup.Call(ctx, c.link, group)
}

// verifyDaily verifies each group when it is due, until ctx ends.
func (l *Leader) verifyDaily(ctx context.Context) {
	for sleep.For(ctx, time.Minute) {
		l.verifyDue(ctx, time.Now())
	}
}

func (l *Leader) verifyDue(ctx context.Context, now time.Time) {
	for n, g := range l.c.roster.get().Placement {
		if until := g.NextCheck.Sub(now); until > 0 && until <= checkEvery { // a longer time comes from a wrong clock
			continue
		}
		result, err := l.verify(ctx, n)
		if ctx.Err() == nil && (err != nil || len(result.Unchecked) > 0) {
			l.c.cfg.Log.Warn("cannot compare all replicas of a group; retrying", "group", n, "nodes", result.Unchecked, "err", err)
		}
	}
}

func (l *Leader) verify(ctx context.Context, n int) (Verification, error) {
	l.c.verifying.Lock()
	defer l.c.verifying.Unlock()
	r := l.c.roster.get()
	if !r.placed() {
		return Verification{}, errNotUpgraded
	}
	if n < 0 || n >= r.allGroups() {
		return Verification{}, errs.E(errs.NotFound, "there is no group %d", n)
	}
	sums, err := l.c.collectChecksums(ctx, r, n)
	if err != nil {
		return Verification{}, err
	}
	result := compareChecksums(n, r.voters(n), sums, r.standbys(n)...)
	for _, node := range result.Damaged {
		if err := l.markDamaged(ctx, n, *r.replicaOn(n, node)); err != nil {
			return result, err
		}
	}
	if len(result.Disputed) > 0 && !r.Placement[n].Disputed {
		l.reportDifference(ctx, n, fmt.Sprintf("the replicas of group %d differ, and no majority agrees, so none is replaced", n))
	}
	return result, l.edit(func(r *roster) error {
		g, now := &r.Placement[n], time.Now().UTC().Truncate(time.Second)
		g.NextCheck = now.Add(checkAgain)
		if result.OK() {
			g.Verified, g.NextCheck = now, now.Add(checkEvery)
		}
		g.Disputed = len(result.Disputed) > 0 || g.Disputed && len(result.Equal) == 0
		return nil
	})
}

// collectChecksums returns the checksums that the replicas of group n have at one index, by node.
func (c *Cluster) collectChecksums(ctx context.Context, r *roster, n int) (map[uint64]string, error) {
	leader, err := c.Await(ctx, n)
	if err != nil {
		return nil, err
	}
	index, err := callNode(ctx, c, leader, requestChecksums, n)
	if err != nil {
		return nil, err
	}
	sums := map[uint64]string{}
	for began := time.Now(); sleep.For(ctx, retryPause); {
		pending := false
		for assigned, g := range c.view(r).reports(n) {
			switch sum := g.Checksum; {
			case assigned.State == placement.Removing:
			case sum == nil || sum.Index != index:
				pending = pending || g.Applied < index && g.Problem == "" && time.Since(began) < checkStart
			case !sum.Done:
				pending = true
			case sum.Sum != nil:
				sums[assigned.Node] = string(sum.Sum)
			}
		}
		if !pending {
			return sums, nil
		}
	}
	return nil, ctx.Err()
}

func (c *Cluster) requestChecksums(_ context.Context, n int) (uint64, error) {
	l := c.leader(n)
	if l == nil {
		return 0, errNoLeader
	}
	return l.RequestChecksums()
}

// compareChecksums lets the majority of the voters decide, whoever leads. Standbys are often copies
// of one leader, so they count only where the voters are too few to outvote each other.
func compareChecksums(n int, voters []uint64, sums map[uint64]string, standbys ...uint64) Verification {
	deciding := slices.Clone(voters)
	for _, node := range standbys {
		if _, taken := sums[node]; taken && len(voters) < DefaultReplicas {
			deciding = append(deciding, node)
		}
	}
	counts, majority := map[string]int{}, ""
	for node, sum := range sums {
		if slices.Contains(deciding, node) {
			counts[sum]++
		}
		if counts[sum] > len(deciding)/2 {
			majority = sum
		}
	}
	nodes := slices.Concat(voters, standbys)
	result := Verification{Group: n, Equal: []uint64{}, Damaged: []uint64{}, Disputed: []uint64{}, Unchecked: []uint64{}}
	for _, node := range slices.Sorted(slices.Values(nodes)) {
		switch sum, taken := sums[node]; {
		case !taken || majority == "" && len(counts) <= 1:
			result.Unchecked = append(result.Unchecked, node)
		case majority == "":
			result.Disputed = append(result.Disputed, node)
		case sum == majority:
			result.Equal = append(result.Equal, node)
		default:
			result.Damaged = append(result.Damaged, node)
		}
	}
	return result
}

// markDamaged reports a replica of group n, and has placeReplicas replace it.
func (l *Leader) markDamaged(ctx context.Context, n int, damaged placement.Replica) error {
	return l.edit(func(r *roster) error {
		current := r.replicaOn(n, damaged.Node)
		if current == nil || current.Since != damaged.Since || current.Damaged {
			return errNoChange
		}
		current.Damaged = true
		what := fmt.Sprintf("group %d on %v", n, r.byID(damaged.Node))
		if err := l.Audit(ctx, l.c.id, "cluster.repair", what); err != nil {
			return err
		}
		l.reportDifference(ctx, n, "the replica of "+what+" differs from the others, and is replaced by a new copy")
		return nil
	})
}

func (l *Leader) reportDifference(ctx context.Context, n int, what string) {
	l.c.cfg.Log.Error(what)
	if l.Differs != nil {
		l.Differs(ctx, n)
	}
}
