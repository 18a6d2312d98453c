package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/mqtt"
)

const months = 100 * 24 * time.Hour

func TestCrashes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	verifyAudit := s.watchAudit()
	s.checkAccess()
	s.crash(s.worker())
	s.crash(s.leader(0))
	s.crashAll()
	s.suspend(s.worker())
	s.suspend(s.leader(0))
	s.finish()
	verifyAudit()
}

func TestPartitions(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	s.shake()
	s.cutPair(s.worker(), s.leader(0))
	s.isolate(s.worker())
	s.isolate(s.leader(0))
	s.deafen(s.leader(1))
	s.finish()
}

func TestDisksAndClocks(t *testing.T) {
	t.Parallel()
	s := newFragileCluster(t, 3, 0)
	s.jump(s.leader(0), months)
	s.jump(s.leader(1), months)
	s.jump(s.leader(2), -months)
	s.jumpOneOfTwo(s.leader(0), -months)
	s.partition(s.users[1].org)
	s.starve(s.leader(1))
	s.starveAll()
	s.finish()
}

func TestPostgreSQL(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{postgres: true})
	verifyAudit := s.watchAudit()
	s.crash(s.leader(0))
	s.suspend(s.leader(0))
	s.finish()
	verifyAudit()
}

func TestRandomFaults(t *testing.T) {
	s, random := newFragileCluster(t, *storingCount, *brokerCount), rand.New(rand.NewPCG(*seed, 0))
	s.partition(s.users[1].org)
	verifyAudit := s.watchAudit()
	offset := func() time.Duration { return months * time.Duration(2*random.IntN(2)-1) }
	faults := []func(*node){s.crash, s.suspend, s.isolate, s.deafen, s.starve, s.restart,
		func(*node) { s.crashAll() },
		func(*node) { s.shake() },
		func(*node) { s.starveAll() },
		func(n *node) { s.bootWithClock(n, offset()) },
		func(n *node) { s.load.rush(); n.cluster("balance") },
		func(n *node) { s.cutPair(n, s.except(n)[random.IntN(len(s.nodes)-1)]) },
		func(n *node) { s.jump(n, offset()) },
		func(n *node) { s.jumpOneOfTwo(n, offset()) },
	}
	if len(s.brokers) > 0 {
		for _, fault := range slices.Repeat([]func(*node){s.crashBroker, s.restartBroker, s.suspendBroker, s.isolateBroker}, 2) {
			faults = append(faults, func(*node) { fault(s.brokers[random.IntN(len(s.brokers))]) })
		}
	}
	for began := time.Now(); time.Since(began) < *long && !t.Failed(); {
		s.proxy.slow(time.Duration(random.IntN(2)) * 5 * time.Millisecond)
		faults[random.IntN(len(faults))](s.leader(random.IntN(groups + 1)))
	}
	s.finish()
	verifyAudit()
}

func newFragileCluster(t *testing.T, nodes, brokers int) *site {
	if os.Geteuid() != 0 || runtime.GOARCH != "amd64" {
		t.Skip("needs root to mount disks, and amd64 to shift clocks")
	}
	s := newIdleCluster(t, options{firstProgram: nextProgram(t), storing: nodes, admitBrokers: brokers > 0})
	s.addBrokers(brokers)
	s.startLoad()
	return s
}

func (s *site) finish() {
	s.healthy()
	s.load.finish()
}

func (s *site) crash(n *node) {
	others := s.except(n)
	checkWills := n.leaveWills()
	s.outage(fmt.Sprint(n, " killed"), n.kill, slices.Concat(others, s.brokers)...)
	checkWills(others[0])
	others[0].doctorSays(fmt.Sprint(n, ` \S+ is unreachable`))
	s.load.flows()
	n.start()
}

// leaveWills connects clients with wills, and returns a check that those were published.
func (n *node) leaveWills() (check func(through *node)) {
	name := n.name()
	for _, user := range n.users {
		p := user.resuming(name)
		p.Will = &mqtt.Will{Topic: name, Payload: []byte("gone"), QoS: 1, Retain: true}
		n.client(p)
	}
	return func(through *node) {
		for _, user := range n.users {
			c := through.client(user.as("heir"))
			require.OK(n.t, errors.Join(c.subscribe(name, 0), c.receives("gone"), c.Close()))
		}
	}
}

func (s *site) restart(n *node) {
	s.outage(fmt.Sprint(n, " stopped"), n.stop, s.except(n)...)
	n.start()
}

// crashAll kills all nodes at once. The first to return is a minority.
func (s *site) crashAll() {
	s.load.rush()
	for _, n := range s.nodes {
		n.signal(syscall.SIGKILL)
	}
	for i, n := range s.nodes {
		n.kill()
		n.start()
		if i == 0 {
			n.checkMinority()
		}
	}
}

func (n *node) checkMinority() {
	const why = `no majority: this node reaches [01] of \d`
	require.EventuallyOK(n.t, timeout, "a minority says so over MQTT", func() error {
		_, err := n.connect(n.users[0].as("minority"), timeout)
		require.OK(n.t, expect(err != nil, "%v accepts a client without a majority", n))
		return matches("CONNACK 0x88: "+why, err)
	})
	require.OK(n.t, matches("503.*"+why, n.do(n.token, "GET", "/orgs", nil, nil)))
	n.doctorSays(why)
}

// suspend freezes a node. When it wakes, it must not act on revoked credentials.
func (s *site) suspend(n *node) {
	others, v := s.except(n), s.newVictims(n)
	s.outage(fmt.Sprint(n, " frozen"), n.freeze, slices.Concat(others, s.brokers)...)
	v.revoke(others[0])
	s.load.flows()
	v.checkLockedOut(func() { n.signal(syscall.SIGCONT) })
}

func (s *site) isolate(n *node) {
	others, v := s.except(n), s.newVictims(n)
	var revoked time.Time
	s.outage(fmt.Sprint(n, " isolated"), func() {
		for _, other := range slices.Concat(others, s.brokers) {
			s.proxy.cut(n, other)
			s.proxy.cut(other, n)
		}
		revoked = v.revoke(others[0])
	}, others...)
	v.checkPaused(revoked, func() {
		n.checkMinority()
		s.load.flows()
		s.proxy.heal()
	})
}

// deafen lets a node send, but not receive.
func (s *site) deafen(n *node) {
	others := s.except(n)
	s.outage(fmt.Sprint(n, " deaf"), func() {
		for _, other := range slices.Concat(others, s.brokers) {
			s.proxy.cut(other, n)
		}
	}, others...)
	s.load.flows()
	s.proxy.heal()
}

// cutPair separates two nodes that both still reach the third.
func (s *site) cutPair(a, b *node) {
	control := s.leader(0)
	s.outage(fmt.Sprint(a, " cut from ", b), func() { s.proxy.cut(a, b); s.proxy.cut(b, a) }, s.except(a, b)...)
	if b == control {
		a.doctorSays("cannot reach the leader of group 0")
	}
	s.load.flows()
	s.proxy.heal()
}

// shake resets the connections of a slow network.
func (s *site) shake() {
	s.proxy.slow(10 * time.Millisecond)
	s.outage("connections reset", s.proxy.reset, s.nodes...)
	s.proxy.heal()
}

// starve fills a node's disk until its writes fail. Once it has room, it must be able
// to form a majority without a restart.
func (s *site) starve(n *node) {
	var free func()
	others := s.except(n)
	s.outage(fmt.Sprint(n, " full"), func() { free = n.fillDisk(); n.relieved(others[0]) }, others...)
	for _, user := range s.users {
		others[0].bulk(user, 1)
		others[0].newUser(user.org)
	}
	others[0].doctorSays(fmt.Sprint(`(?s)disk of `, n, ` \S+ has only 0 MiB.*no space left`))
	s.load.flows()
	free()
	s.healthy()
	s.crash(others[0])
}

// starveAll fills all disks, which hold the same data and so tend to fill up together.
func (s *site) starveAll() {
	s.healthy()
	s.load.rush()
	c := s.nodes[0].client(s.users[0].as("bulk"))
	for _, n := range s.nodes {
		defer n.fillDisk()()
	}
	require.EventuallyOK(s.t, timeout, "messages are refused", func() error {
		return expect(c.publish("bulk", strings.Repeat("x", 120<<10), true) != nil, "acknowledged")
	})
	s.nodes[0].doctorSays(`(?s)(has only \d+ MiB.*){3}`)
}

// bulk writes that many MiB to the log of a user's group.
func (n *node) bulk(user account, mib int) {
	c := n.client(user.as("bulk"))
	defer c.Close()
	for range 9 * mib {
		require.OK(n.t, c.publish("bulk", strings.Repeat("x", 120<<10), true))
	}
}

// relieved waits until other nodes lead all groups.
func (n *node) relieved(witness *node) {
	witness.status(fmt.Sprint(n, " leads nothing"), func(c health.Cluster) bool {
		return !slices.ContainsFunc(c.Groups, func(g health.Group) bool { return g.Leader == 0 || g.Leader == n.id })
	})
}

func (s *site) jump(n *node, by time.Duration) {
	other := s.except(n)[0]
	s.outage(fmt.Sprint("clock of ", n, " off by ", by), func() { n.setClock(by); n.relieved(other) }, s.nodes...)
	other.doctorSays(fmt.Sprint("clock of ", n, ` \S+ is off by `, by))
	s.load.rush()
	n.setClock(0)
}

// jumpOneOfTwo is jump while no third clock can tell which one is right.
func (s *site) jumpOneOfTwo(n *node, by time.Duration) {
	all, away := s.nodes, s.except(n)[0]
	away.stop()
	s.setNodes(s.except(away))
	s.jump(n, by)
	away.start()
	s.setNodes(all)
}

// bootWithClock restarts a node with a wrong clock.
func (s *site) bootWithClock(n *node, by time.Duration) {
	n.stop()
	n.setClock(by)
	n.start()
	s.served(s.nodes...)
	n.doctorSays(fmt.Sprint("clock of ", n))
	s.load.rush()
	n.setClock(0)
}
