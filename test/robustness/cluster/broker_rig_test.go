package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/require"
)

const brokerSecret = "0d4e8a1f6b3c49d7a2e5f8091b7c6d3e"

// newBroker returns a broker that would join through the seeds with that secret.
func (s *site) newBroker(secret string) *node {
	seeds := fmt.Sprintf("[%q, %q]", s.nodes[0].address, s.nodes[1].address)
	config := fmt.Sprintf("%s\nroles: [broker]\ncluster: {seeds: %s, broker_secret_file: %q}", s.config, seeds, s.file(s.name(), secret))
	b := s.newNode()
	b.brokerArgs = []string{"--config", s.file(s.name(), config)}
	return b
}

// addBrokers starts brokers that join by themselves, all at once.
func (s *site) addBrokers(count int) {
	for range count {
		b := s.newBroker(brokerSecret)
		b.start()
		s.brokers = append(s.brokers, b)
	}
	for _, b := range s.brokers {
		b.ready()
	}
	s.setNodes(s.nodes)
}

// inviteBroker starts a broker with an invitation, and without a configuration.
func (s *site) inviteBroker() *node {
	var invite struct{ Address, Code string }
	require.OK(s.t, json.Unmarshal([]byte(s.nodes[0].cluster("invite", "--role", "broker", "--json")), &invite))
	b := s.newNode()
	b.brokerArgs = []string{}
	b.start("--join", invite.Address, "--code", invite.Code)
	b.ready()
	s.brokers = append(s.brokers, b)
	return b
}

// besides returns all storing nodes and brokers but one.
func (s *site) besides(b *node) []*node {
	return slices.DeleteFunc(slices.Concat(s.nodes, s.brokers), func(n *node) bool { return n == b })
}

// victimsOn is newVictims for brokers, which have no API.
func (s *site) victimsOn(brokers ...*node) *victims {
	v := s.newVictims(s.nodes[0])
	for _, a := range v.accounts {
		for _, b := range brokers {
			c := b.client(a.as(s.name()))
			require.OK(s.t, c.subscribe("victim", 0))
			v.conns = append(v.conns, c)
		}
	}
	return v
}

// crashBroker replaces a broker as Kubernetes would, with an empty folder.
func (s *site) crashBroker(b *node) {
	checkWills := b.leaveWills()
	s.outage(fmt.Sprint(b, " killed"), b.loseVolume, s.besides(b)...)
	checkWills(s.nodes[0])
	b.start()
}

func (s *site) restartBroker(b *node) {
	s.outage(fmt.Sprint(b, " stopped"), b.stop, s.besides(b)...)
	b.start()
}

func (s *site) suspendBroker(b *node) {
	v := s.victimsOn(b)
	s.outage(fmt.Sprint(b, " frozen"), b.freeze, s.besides(b)...)
	revoked := v.revoke(s.nodes[0])
	s.load.flows()
	v.checkPaused(revoked, func() { b.signal(syscall.SIGCONT) })
}

func (s *site) isolateBroker(b *node) {
	v := s.victimsOn(b)
	s.outage(fmt.Sprint(b, " isolated"), func() {
		for _, n := range s.nodes {
			s.proxy.cut(b, n)
			s.proxy.cut(n, b)
		}
	}, s.besides(b)...)
	v.checkPaused(v.revoke(s.nodes[0]), func() {
		s.load.flows()
		s.proxy.heal()
	})
}
