package cluster

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// Edge agents, a fleet, a route, partitions, a broker and revocations go through a switch, and then through a promotion.
func TestServicesFollowThePrimary(t *testing.T) {
	t.Parallel()
	db := routedb.Start(t)
	s, standby := newRegions(t, options{storing: 1, config: routedb.Allow}, 1)
	main, west, org := s.nodes[0], standby[0], s.initial.Org
	broker, dns := s.inviteBroker(), newAlias(main)
	main.startAgent("first", dns.https, dns.mqtt, "--interval", "1s")
	main.startAgent("second", dns.https, dns.mqtt)
	p := newPlant(s, db)
	main.keepmq("org", "set", "plant0", "--partitions", "2", "--yes")
	readings := main.readingsBeyond(nil)
	main.keepmq("edge", "fleet", "apply", "sensors", s.file("t.yaml", "host: true # ${device.id}"), "--type", "sensor", "--soak", "1h", "--org", org)
	fleet := []string{"edge", "fleet", "status", "sensors", "--org", org}
	main.says("1 watching, 1 waiting", fleet...)
	p.sendRound(broker)
	p.arrived(main)
	epochs := p.epochs()
	revoked := s.revokeWithFrozenStandby(broker)

	// The switch finds the route waiting for an answer.
	db.Hang(faultproxy.Replies)
	p.sendRound(broker)
	s.switchTo("west")
	dns.target.Store(west)
	db.Resume()
	s.served(broker)
	p.sendRound(broker)
	p.arrived(west)
	require.OK(t, expect(slices.Equal(p.epochs(), epochs), "the switch changed the route's epochs from %v to %v", epochs, p.epochs()))
	west.readingsBeyond(west.readingsBeyond(readings))
	west.says("State: +running", fleet...)
	s.checkRefused(revoked, west, broker)
	revoked = append(revoked, s.revokeWithFrozenStandby(broker)...)

	// In the gap, the route uses offsets that the promoted region will use again.
	s.inStep()
	s.cutRegions()
	p.sendRound(broker)
	p.arrived(west)
	p.uncounted = 1
	readings = west.readingsBeyond(west.readingsBeyond(nil))
	s.promote("main")
	dns.target.Store(main)
	west.kill()
	s.served(broker)
	p.sendRound(broker)
	p.arrived(main)
	for _, epoch := range p.epochs() {
		require.OK(t, expect(!slices.Contains(epochs, epoch), "the route still has epoch %s", epoch))
	}
	main.readingsBeyond(readings)
	main.says("halted(?s:.*)standby region", fleet...)
	s.checkRefused(revoked, main, broker)
}

// epochs returns the epoch of the route in each partition, as its destination has them.
func (p *plant) epochs() []string {
	return p.db.Column("epoch", "keepmq_routes WHERE epoch <> ''")
}

// readingsBeyond waits until the history of the device first has the given rows and more, each once, and returns all.
func (n *node) readingsBeyond(earlier []string) (rows []string) {
	n.t.Helper()
	require.EventuallyOK(n.t, timeout, "the agent's history is whole, and grows", func() error {
		out, err := n.run("history", "export", "first", "--org", n.initial.Org)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		rows = strings.Split(strings.TrimSpace(out), "\n")[1:]
		for _, row := range earlier {
			if !slices.Contains(rows, row) {
				return fmt.Errorf("%s is missing", row)
			}
		}
		distinct := len(slices.Compact(slices.Sorted(slices.Values(rows))))
		return expect(distinct == len(rows) && distinct > len(earlier), "%d rows, %d distinct, %d before", len(rows), distinct, len(earlier))
	})
	return rows
}

// revokeWithFrozenStandby lists and revokes clients of the primary and a broker while the standby is frozen. It returns their accounts.
func (s *site) revokeWithFrozenStandby(broker *node) []account {
	primary := s.nodes[0]
	v := s.victimsOn(broker)
	s.standby[0].freeze()
	defer s.standby[0].signal(syscall.SIGCONT)
	primary.says(v.accounts[0].name, "client", "list", "--json", "--org", v.accounts[0].org)
	v.revoke(primary)
	for _, c := range v.conns {
		require.OK(s.t, matches("DISCONNECT", c.receives("")))
	}
	s.served(primary, broker)
	return v.accounts
}

// checkRefused checks that none of the nodes accepts any of the accounts.
func (s *site) checkRefused(accounts []account, nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		for _, a := range accounts {
			require.EventuallyOK(s.t, timeout, "a revoked account is refused", func() error {
				_, err := n.connect(a.as("revoked"), timeout)
				require.OK(s.t, expect(err != nil, "%v accepts the revoked account %s", n, a.name))
				return matches("CONNACK 0x8[67]", err)
			})
		}
	}
}
