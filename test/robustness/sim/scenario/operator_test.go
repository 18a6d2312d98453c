//go:build linux

package scenario

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/test/robustness/sim/machine"
)

// operate makes one change after the other until end, as an operator who follows the manual. Faults go on meanwhile.
func (r *run) operate(end time.Duration) {
	for {
		r.awaitRush(rand.N(15 * time.Second))
		if r.now() >= end {
			return
		}
		operationKinds[pick(r.plan.operations...)].do(r)
	}
}

// command runs keepmq cluster on a node, and adds it to the schedule.
func (r *run) command(n *node, args ...string) error {
	r.announce("on %v: keepmq cluster %s", n, strings.Join(args, " "))
	err := n.cluster(nil, args...)
	r.announce("on %v: %v", n, cmp.Or[any](err, "done"))
	return err
}

// pauseFaults waits for the faults to end and the cluster to recover. It is for what loses data by design if a second fault meets it.
func (r *run) pauseFaults() (resume func()) {
	r.calm = true
	for r.faults > 0 {
		time.Sleep(100 * time.Millisecond)
	}
	r.awaitHealthy()
	end := r.beginFault()
	return func() {
		end()
		r.calm = false
	}
}

// balance moves leaders and clients, unless a fault prevents it.
func (r *run) balance() {
	_ = r.command(pick(r.primary()...), "balance")
	defer r.beginFault()() // a DISCONNECT may cross the server's
	_ = r.command(pick(r.primary()...), "balance", "--clients", "--rate", "5")
}

func (r *run) join() {
	if region := pick(r.members()...).region; len(r.nodesIn(region)) < 5 {
		r.invite(region)
	}
}

func (r *run) invite(region string) {
	var invitation struct{ Address, Code string }
	r.must(retry(faultTime+recoveryTime, func() error {
		args := []string{"invite"}
		if region == "" {
			args = append(args, "--role", "broker")
		} else if region != r.roster().Primary {
			args = append(args, "--standby", region)
		}
		return pick(r.primary()...).cluster(&invitation, args...)
	}))
	n := r.addNode(region, "--join", invitation.Address, "--code", invitation.Code)
	n.mayExit = true // if it cannot reach the cluster
	r.must(retry(faultTime+recoveryTime, func() error {
		if !cluster.Exists(filepath.Join(n.data(), "cluster")) {
			return fmt.Errorf("%v cannot join", n)
		}
		return nil
	}))
	n.mayExit = false
}

func (r *run) removeAny() {
	if n := pick(r.members()...); n.region != "" && len(r.nodesIn(n.region)) > 2 {
		defer r.beginFault()()
		r.remove(n)
	}
}

func (r *run) remove(n *node) {
	n.mayExit = true
	r.must(retry(faultTime+recoveryTime, func() error {
		if !slices.Contains(r.roster().Members, struct{ Address string }{n.clusterAddress()}) {
			return nil
		}
		return r.command(pick(without(r.primary(), n)...), "remove", n.clusterAddress(), "--yes")
	}))
	n.removed = true
}

func (r *run) addPartitions() {
	defer r.beginFault()()
	o := r.orgs[0]
	o.partitions += 1 + rand.N(2)
	r.announce("%s gets %d partitions", o.id, o.partitions)
	r.mustAdmin("org", "set", o.id, "--partitions", fmt.Sprint(o.partitions), "--yes")
	r.announce("%s has them", o.id)
}

func (r *run) switchRegions() {
	defer r.beginFault()()
	to := r.standby()[0].region
	r.must(retry(faultTime+recoveryTime, func() error { return r.command(pick(r.primary()...), "switch", to) }))
}

// nodeFromSnapshot takes one node back in time. It catches up, or else stops and is replaced.
func (r *run) nodeFromSnapshot() {
	n := pick(r.members()...)
	if n.region == "" || len(r.nodesIn(n.region)) < 3 {
		return
	}
	defer r.pauseFaults()()
	n.mayExit = true
	r.goBackInTime(n)
	first := n.process
	time.Sleep(10 * time.Second)
	if first.Running() {
		n.mayExit = false
	} else {
		n.kill(n.CutPower)
		r.remove(n)
		r.invite(n.region)
	}
	r.awaitHealthy()
}

// goBackInTime takes snapshots of some nodes, lets them work, and starts them from the snapshots. It returns when they stopped.
func (r *run) goBackInTime(nodes ...*node) (stopped time.Duration) {
	r.announce("%v get snapshots", nodes)
	var images []machine.Image
	for _, n := range nodes {
		images = append(images, n.Disk.Snapshot())
	}
	r.awaitRush(3*time.Second + rand.N(5*time.Second))
	r.announce("%v lose power, and go back to their snapshots", nodes)
	for i, n := range nodes {
		n.kill(n.CutPower)
		n.Disk.Restore(images[i])
	}
	stopped = r.now()
	time.Sleep(rand.N(4 * time.Second))
	for _, n := range nodes {
		n.start()
	}
	return stopped
}

// primaryFromSnapshot takes the whole primary back in time. It must serve nobody, so that promoting the standby loses nothing more.
func (r *run) primaryFromSnapshot() {
	defer r.pauseFaults()()
	before, primary, standby := r.roster().Promotion, r.primary(), r.standby()
	stopped := r.goBackInTime(primary...)
	time.Sleep(10 * time.Second)
	if err := r.promote(standby); err != nil {
		r.violate("rollback: the standby cannot take over from a primary that has gone back in time: %v", err)
	}
	r.noteGap(before, stopped)
	r.awaitHealthy()
}

// disaster loses the primary, sometimes after the link to the standby. The other faults go on.
func (r *run) disaster() {
	r.pauseFaults()() // so that the standby has had its first copy, and the last change of partitions
	defer r.beginFault()()
	before, primary, standby := r.roster().Promotion, r.primary(), r.standby()
	last()
	heal := func() {}
	if oneIn(2) {
		r.awaitRush(2 * time.Second)
		heal = r.cut(primary, standby)
	}
	stopped, bringBack := r.loseRegion(primary)
	heal()
	_ = r.promote(standby) // if faults prevent it, the primary must go on
	last()
	bringBack()
	r.noteGap(before, stopped)
}

// interruptedPromotion cuts the power of the promoting node as it stores the new epoch, and brings the old primary back first.
func (r *run) interruptedPromotion() {
	defer r.pauseFaults()()
	before, promoter := r.roster().Promotion, pick(r.standby()...)
	stopped, bringBack := r.loseRegion(r.primary())
	go func() { _ = r.command(promoter, "promote", promoter.region, "--yes") }() // it dies with the machine
	wasCut := promoter.cutPowerAt(func(path string) bool { return strings.Contains(path, "roster.json") }, rand.N(4))
	bringBack()
	time.Sleep(12 * time.Second)
	if wasCut {
		promoter.startLater()
	}
	r.noteGap(before, stopped)
	r.awaitHealthy()
}

// loseRegion cuts the power of some nodes, and waits until the others miss them.
func (r *run) loseRegion(nodes []*node) (stopped time.Duration, bringBack func()) {
	for _, n := range nodes {
		for n.busy {
			time.Sleep(100 * time.Millisecond)
		}
		n.busy = true
	}
	r.awaitRush(2 * time.Second)
	r.announce("%v are lost", nodes)
	for _, n := range nodes {
		n.kill(n.CutPower)
	}
	stopped = r.now()
	time.Sleep(4 * time.Second)
	return stopped, func() {
		r.announce("%v return", nodes)
		for _, n := range nodes {
			n.busy = false
			n.start()
		}
	}
}

func (r *run) promote(standby []*node) error {
	before := r.roster().Promotion.Epoch
	return retry(20*time.Second, func() error {
		n := pick(standby...)
		err := r.command(n, "promote", n.region, "--yes")
		if r.roster().Promotion.Epoch == before {
			return err
		}
		return nil
	})
}

// A gap is the period whose acknowledgements a promotion may have lost: from the time that it reported, until the primary stopped.
type gap struct{ from, to time.Duration }

// noteGap records the gap if there was a promotion after an earlier one.
func (r *run) noteGap(earlier cluster.Promotion, stopped time.Duration) {
	if p := r.roster().Promotion; p.Epoch != earlier.Epoch {
		g := gap{max(p.Complete().Sub(r.began), 0), stopped}
		r.announce("the promotion may have lost %.3f to %.3f", g.from.Seconds(), g.to.Seconds())
		r.gaps = append(r.gaps, g)
	}
}

// inGap reports whether a period overlaps a gap.
func (r *run) inGap(from, to time.Duration) bool {
	return slices.ContainsFunc(r.gaps, func(g gap) bool { return from <= g.to && to >= g.from })
}

func (r *run) checkReplicas() {
	r.must(retry(recoveryTime, func() error {
		var results []cluster.Verification
		err := pick(r.primary()...).cluster(&results, "verify")
		for _, v := range results {
			if len(v.Damaged)+len(v.Disputed) > 0 {
				r.violate("replicas: they differ: %+v", v)
				return nil
			}
		}
		return err
	}))
}
