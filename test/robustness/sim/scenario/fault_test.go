//go:build linux

package scenario

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"time"
)

// injectFaults begins faults at random times until end, and returns when the last one is over. They overlap
// freely, so a majority is often lost. No promise but that of service depends on one.
func (r *run) injectFaults(end time.Duration) {
	var faults sync.WaitGroup
	for r.now() < end {
		r.awaitRush(rand.N(r.plan.faultSpacing))
		if r.calm {
			continue
		}
		n := pick(slices.Concat(r.members(), r.primary())...)
		faults.Go(func() {
			defer r.beginFault()()
			faultKinds[pick(r.plan.faults...)](r, n)
		})
	}
	faults.Wait()
}

// rush is the time before a fault into which clients crowd their actions, so that it meets them half done.
const rush = 40 * time.Millisecond

// awaitRush waits before a fault or an operation, and lets the clients know when that comes.
func (r *run) awaitRush(wait time.Duration) {
	at := r.now() + wait
	r.coming = append(r.coming, at)
	time.Sleep(wait)
	r.coming = slices.DeleteFunc(r.coming, func(other time.Duration) bool { return other == at })
}

// pause draws the time until a client's next action.
func (r *run) pause(longest time.Duration) time.Duration {
	pause, toFault := rand.N(longest), slices.Min(r.coming)-r.now()
	if toFault <= time.Millisecond || pause < toFault || oneIn(4) {
		return pause
	}
	return toFault - rand.N(min(toFault, rush))
}

func (r *run) beginFault() (end func()) {
	r.faults++
	return func() {
		r.faults--
		r.lastFault = r.now()
	}
}

// last waits for as long as a fault lasts: below the timeouts of leases and tokens, around them, or beyond a client's pause.
func last() { time.Sleep(rand.N(pick(time.Second, 4*time.Second, 4*time.Second, 25*time.Second))) }

// own runs f, unless something else is stopping and starting the node.
func (n *node) own(f func()) {
	if n.busy {
		return
	}
	n.busy = true
	f()
	n.busy = false
}

func (n *node) startLater() {
	last()
	if !n.removed {
		n.r.announce("%v starts", n)
		n.start()
	}
}

func (r *run) powerCut(n *node) {
	n.own(func() {
		r.announce("%v loses power", n)
		n.kill(n.CutPower)
		n.startLater()
	})
}

// powerCutAtSync hits the short moments between the steps of a change on disk, as a failpoint would.
func (r *run) powerCutAtSync(n *node) {
	n.own(func() {
		rare := func(path string) bool { return !routineSync.MatchString(path) }
		if n.cutPowerAt(rare, rand.N(6)) {
			n.startLater()
		}
	})
}

var routineSync = regexp.MustCompile(`(/log|-wal|complete\.json\.new)$`)

// cutPowerAt cuts the power at a number of syncs after the first that matches. It reports false if none came in time.
func (n *node) cutPowerAt(matches func(path string) bool, later int) bool {
	reached := make(chan string, 1)
	begun := false
	n.Disk.OnSync = func(path string) {
		begun = begun || matches(path)
		if !begun {
			return
		}
		if later--; later == -1 {
			reached <- path
		}
	}
	defer func() { n.Disk.OnSync = nil }()
	select {
	case path := <-reached:
		n.r.announce("%v loses power while it syncs %s", n, path)
		n.kill(n.CutPower)
		return true
	case <-time.After(15 * time.Second):
		return false
	}
}

// blackout cuts the power of several nodes of a region at the same moment.
func (r *run) blackout(n *node) {
	var cuts sync.WaitGroup
	for _, n := range pick(r.nodesIn(n.region), someOf(r.members()...)) {
		cuts.Go(func() { r.powerCut(n) })
	}
	cuts.Wait()
}

// loseTwo keeps two nodes down for long. In a grown cluster, some groups then have a majority and others do not.
func (r *run) loseTwo(*node) {
	nodes := r.primary()
	var cuts sync.WaitGroup
	for _, i := range rand.Perm(len(nodes))[:min(len(nodes), 2)] {
		n := nodes[i]
		cuts.Go(func() {
			n.own(func() {
				r.announce("%v loses power", n)
				n.kill(n.CutPower)
				time.Sleep(12 * time.Second)
				n.startLater()
			})
		})
	}
	cuts.Wait()
}

func (r *run) crash(n *node) {
	n.own(func() {
		r.announce("%v is killed", n)
		n.kill(n.Crash)
		n.startLater()
	})
}

func (r *run) restart(n *node) {
	n.own(func() {
		r.announce("%v is asked to stop", n)
		n.held = true
		n.process.Interrupt()
		select {
		case <-n.process.Exited:
		case <-time.After(time.Minute): // as in the packaged unit
			r.announce("%v has not stopped in time", n)
		}
		n.kill(n.Crash)
		n.startLater()
	})
}

func (r *run) freeze(n *node) {
	n.own(func() {
		r.announce("%v freezes", n)
		thaw := n.process.Freeze()
		last()
		r.announce("%v thaws", n)
		thaw()
	})
}

// cut stops the traffic from some nodes to others.
func (r *run) cut(from, to []*node) (heal func()) {
	r.announce("%v cannot send to %v", from, to)
	var heals []func()
	for _, a := range from {
		for _, b := range without(to, a) {
			heals = append(heals, r.network.Cut(a.Machine, b.Machine))
		}
	}
	return func() {
		r.announce("%v can send to %v again", from, to)
		for _, heal := range heals {
			heal()
		}
	}
}

func without(all []*node, these ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(all), func(n *node) bool { return slices.Contains(these, n) })
}

func (r *run) oneWayCut(n *node) {
	from, to := []*node{n}, someOf(r.members()...)
	if oneIn(2) {
		from, to = to, from
	}
	defer r.cut(from, to)()
	last()
}

func (r *run) split(n *node) {
	side := pick([]*node{n}, r.nodesIn(n.region), someOf(r.members()...))
	rest := without(r.members(), side...)
	defer r.cut(side, rest)()
	defer r.cut(rest, side)()
	last()
}

func (r *run) resetLinks(n *node) {
	others := without(someOf(r.members()...), n)
	r.announce("the connections between %v and %v break", n, others)
	for _, other := range others {
		r.network.Reset(n.Machine, other.Machine)
	}
}

// skewClock sets one clock wrong, where a majority can outvote it.
func (r *run) skewClock(n *node) {
	if r.skewed || n.region != "" && len(r.nodesIn(n.region)) < 3 {
		return
	}
	skew := rand.N(pick(2*time.Second, 30*time.Second, 3*time.Hour))
	skew = pick(skew, -skew)
	r.announce("the clock of %v is %v ahead", n, skew)
	r.skewed = true
	n.SetClock(skew)
	last()
	r.announce("the clock of %v is right", n)
	r.skewed = false
	n.SetClock(0)
}

func (r *run) fillDisk(n *node) {
	r.announce("the disk of %v is full", n)
	n.Disk.Full = true
	last()
	r.announce("the disk of %v has room", n)
	n.Disk.Full = false
}

func (r *run) slowDisk(n *node) {
	n.Disk.Slow = rand.N(pick(100*time.Millisecond, 2*time.Second))
	r.announce("the disk of %v takes %v for a sync", n, n.Disk.Slow)
	last()
	r.announce("the disk of %v is fast", n)
	n.Disk.Slow = 0
}
