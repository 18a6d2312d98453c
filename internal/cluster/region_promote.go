package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/placement"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

const promoteRegion rpc.Method[promotionRequest, []byte] = "promote" // returns a Promotion as JSON, which keeps its times exact

type promotionRequest struct {
	Region string
	DryRun bool
}

// A Promotion is a region's takeover without the consent of the other one.
type Promotion struct {
	// Epoch orders promotions. Nodes of different epochs exchange nothing but the later one's roster.
	Epoch    uint64    `json:"epoch"`
	Previous uint64    `json:"previous_epoch"`
	Region   string    `json:"region"`
	At       time.Time `json:"at"`
	Nodes    []uint64  `json:"nodes"` // those that took part

	// The region has everything that was acknowledged before these times. The zero time means that this is unknown.
	Control  time.Time `json:"control_complete,omitzero"`
	Messages time.Time `json:"messages_complete,omitzero"`
	History  time.Time `json:"history_complete,omitzero"`

	// Pending is set until all groups have been served, and the promotion is in the audit log.
	Pending bool `json:"pending,omitempty"`
}

// Complete returns the earliest time from which something may be missing.
func (p Promotion) Complete() time.Time {
	return slices.MinFunc([]time.Time{p.Control, p.Messages, p.History}, time.Time.Compare)
}

// Promotion returns the latest promotion, or the zero one.
func (c *Cluster) Promotion() Promotion { return c.roster.get().Promotion }

// PlanPromotion returns what Promote would do now.
func (c *Client) PlanPromotion(ctx context.Context, region string) (p Promotion, _ error) {
	text, err := promoteRegion.Call(ctx, c.link, promotionRequest{Region: region, DryRun: true})
	if err != nil {
		return p, err
	}
	err = json.Unmarshal(text, &p)
	return p, err
}

// Promote makes this node's region the primary with the data that it has, and waits until it serves.
func (c *Client) Promote(ctx context.Context, region string) (Promotion, error) {
	_, before, err := load(c.dir)
	if err != nil {
		return Promotion{}, err
	}
	// The node restarts, often before it has answered. So the roster on its disk has the result.
	_, refusal := promoteRegion.Call(ctx, c.link, promotionRequest{Region: region})
	_, after, err := load(c.dir)
	if err != nil {
		return Promotion{}, err
	}
	p := after.get().Promotion
	if p.Epoch == before.get().Promotion.Epoch || p.Region != region {
		return Promotion{}, errs.E(errs.Conflict, "nothing was promoted: %v", refusal)
	}
	p.Pending = false
	return p, c.AwaitPrimary(ctx, region)
}

func (c *Cluster) promote(ctx context.Context, request promotionRequest) ([]byte, error) {
	before := c.roster.get()
	r, err := parseRoster(before.encode())
	if err != nil {
		return nil, err
	}
	v, region := c.view(r), request.Region
	if err := c.checkPromotion(v, region); err != nil {
		return nil, err
	}
	chosen, err := v.takeoverReplicas(region)
	if err != nil {
		return nil, err
	}
	p := v.describePromotion(region, chosen, c.Now())
	state, err := c.checkTakeovers(ctx, p.Nodes, false)
	if err != nil {
		return nil, err
	}
	if !state.IsZero() && state.Before(p.Control) {
		p.Control = state
	}
	// The messages and readings of an organisation that control lacks cannot be read.
	if p.Messages.After(p.Control) {
		p.Messages = p.Control
	}
	if p.History.After(p.Control) {
		p.History = p.Control
	}
	if !request.DryRun {
		r.promote(p, chosen)
		if err := c.commitPromotion(ctx, before, r); err != nil {
			return nil, err
		}
	}
	return json.Marshal(p)
}

// checkPromotion returns an error unless this node may promote a region.
func (c *Cluster) checkPromotion(v view, region string) error {
	unfinished := v.Switching && region == v.primary() // either region may have to go on alone
	if err := v.checkStandby(region); err != nil && !unfinished {
		return err
	}
	if c.isBroker || v.byID(c.id).region() != region {
		return errs.E(errs.Invalid, "run this on a storing node of region %s", region)
	}
	if v.firstWith(errSelfRolledBack).ID != 0 {
		return v.checkNoRollback(c.id)
	}
	majorities := 0
	for n := range v.allGroups() {
		if _, latest := v.leader(n); c.reachable(latest.Voters) > len(latest.Voters)/2 {
			majorities++
		}
	}
	stuck := v.Switching && c.reachable(v.stayingIn(v.otherRegion(region))) == 0
	if majorities == v.allGroups() && !stuck {
		return errs.E(errs.Conflict, "region %s still answers; to lose nothing, run: keepmq cluster switch %s. If it cannot serve, stop its nodes first",
			v.primary(), region)
	}
	return c.checkEnoughNodes(v, region)
}

// checkEnoughNodes returns an error unless enough of a region's nodes run for a promotion.
// Half of them are enough: the other region needs more than half for its epochCheck.
func (c *Cluster) checkEnoughNodes(v view, region string) error {
	nodes := v.establishedIn(region)
	if len(nodes) == 0 {
		return errs.E(errs.Conflict, "region %s has not finished its first copy; if the other region is lost for good, restore a backup", region)
	}
	if reached := c.reachable(nodes); 2*reached < len(nodes) {
		return errs.E(errs.Unavailable, "only %d of the %d nodes of region %s answer; start at least half of them", reached, len(nodes), region)
	}
	return nil
}

// takeoverReplicas returns, by group, the node from whose replica a region would go on.
func (v view) takeoverReplicas(region string) (nodes []uint64, _ error) {
	if !slices.ContainsFunc(v.membersIn(region), func(m member) bool { return v.seen[m.ID].err == nil }) {
		return nil, errs.E(errs.Unavailable, "no node of region %s answers; start them, or repair the link", region)
	}
	for n := range v.allGroups() {
		node, _ := v.bestReplica(n, region)
		if node == 0 {
			return nil, errs.E(errs.Conflict, "no running node of region %s has a copy of group %d; see keepmq cluster status", region, n)
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// describePromotion chooses an epoch above every epoch that the region's nodes have promised. Two regions that cannot reach each other
// share only the time, so the time orders their promotions. now is the last time that all nodes agreed on, plus the time since then.
func (v view) describePromotion(region string, chosen []uint64, now time.Time) Promotion {
	p := Promotion{Previous: v.Promotion.Epoch, Region: region, At: now.UTC().Truncate(time.Millisecond)}
	p.Epoch = max(p.Previous+1, uint64(p.At.UnixMilli()))
	for _, m := range v.membersIn(region) {
		if v.seen[m.ID].err == nil {
			p.Nodes = append(p.Nodes, m.ID)
			p.Epoch = max(p.Epoch, v.seen[m.ID].ComingEpoch+1)
		}
	}
	complete := map[Kind][]int64{}
	for n, node := range chosen {
		kind, _ := v.kind(n)
		complete[kind] = append(complete[kind], v.seen[node].group(n).Complete)
	}
	p.Control = timeOf(slices.Min(complete[KindControl]))
	p.Messages = timeOf(slices.Min(complete[KindMessages]))
	p.History = timeOf(slices.Min(complete[KindHistory]))
	if p.Messages.Before(v.Moved) { // one group may have deleted older records that another has not received
		p.Messages = time.Time{}
	}
	if p.History.Before(v.Moved) {
		p.History = time.Time{}
	}
	return p
}

// promote has each group go on from one replica. All other nodes get new copies.
func (r *roster) promote(p Promotion, chosen []uint64) {
	p.Pending = true
	r.Promotion, r.Primary, r.Switching, r.Invites = p, p.Region, false, nil
	r.Version += recoveryLead
	for n, node := range chosen {
		r.Placement[n].Replicas = []placement.Replica{{Node: node, Since: r.Version, Origin: placement.Recovered}}
	}
	for i, m := range r.Members {
		r.Members[i].Joining = !slices.Contains(p.Nodes, m.ID)
	}
}

// finishPromotion audits a promotion, which happened while control had no leader.
func (l *Leader) finishPromotion(ctx context.Context, v view) error {
	return l.editVersion(v.Version, func(r *roster) error {
		r.Promotion.Pending = false
		target := "region " + r.Promotion.Region
		if complete := r.Promotion.Complete(); !complete.IsZero() {
			target += ", complete up to " + complete.Format(time.RFC3339)
		}
		return l.Audit(ctx, l.c.id, "cluster.promote", target)
	})
}
