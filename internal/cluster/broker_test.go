package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

func brokerSeeds(t *testing.T, shared string, addresses ...string) *Seeds {
	t.Helper()
	seeds, err := NewBrokerSeeds(addresses, secret.New(shared))
	require.OK(t, err)
	return seeds
}

func foundForBrokers(t *testing.T) *testNode {
	t.Helper()
	ln := listen(t)
	return foundWith(t, ln, withSeeds(newSeeds(t, testSecret, ln.Addr().String())), func(c *Config) {
		c.BrokerSeeds, c.BrokerServices = brokerSeeds(t, otherSecret), []string{"name"}
	})
}

func TestInvitedBrokerGetsOnlyItsServices(t *testing.T) {
	t.Parallel()
	store, dir, ctx := foundForBrokers(t), t.TempDir(), t.Context()
	address, code, err := store.client.InviteBroker(ctx)
	require.OK(t, err)
	join := func(dir, code string) error {
		return Join(ctx, dir, address, secret.New(code), Newcomer{Address: "front:8883", Store: "sqlite"}, func([]byte) error {
			t.Error("a broker got the master key")
			return nil
		})
	}
	asStore := strings.TrimPrefix(code.Reveal(), brokerCodePrefix)
	refused(t, join(dir, asStore), "wrong, used or")
	require.OK(t, join(dir, code.Reveal()))
	refused(t, join(dir, asStore), "wrong, used or")
	refused(t, join(t.TempDir(), code.Reveal()), "wrong, used or")

	broker := runNode(t, dir, listen(t))
	broker.leaderOf(t, 1)
	for _, service := range []string{serviceRaft, serviceSnapshot, serviceAdmin, serviceRelay, "echo"} {
		_, err := broker.dialNode(ctx, store.ID(), service, Control)
		refused(t, err, "a broker may not")
	}
	if _, err := callNode(ctx, broker.Cluster, store.ID(), addInvite, nil); !errors.Is(err, rpc.ErrUnknownMethod) {
		t.Errorf("a broker's invitation: %v", err)
	}
	_, _, err = broker.client.Invite(ctx)
	refused(t, err, "a broker may not")
	if s, err := broker.client.Status(ctx); err != nil || len(s.Brokers) != 1 || !s.Brokers[0].Self || s.Nodes[0].Self {
		t.Errorf("the broker's status is %+v, %v", s, err)
	}

	require.OK(t, store.client.Remove(ctx, "front:8883"))
	<-broker.life.Done()
	refused(t, broker.stop(), "was removed")
	refused(t, join(dir, code.Reveal()), "was removed")
}

func TestBrokersWithTheSecretComeAndGo(t *testing.T) {
	t.Parallel()
	store, dir := foundForBrokers(t), t.TempDir()
	if _, err := newSeeds(t, otherSecret).ask(t.Context(), store.Address()); !errors.Is(err, errOtherSecret) {
		t.Errorf("the brokers' secret as that of storing nodes: %v", err)
	}
	join := func(shared string) (refusal string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := JoinAsBroker(ctx, dir, brokerSeeds(t, shared, store.Address()), Newcomer{Names: []string{"evil.example"}}, func(why string) {
			refusal = why
			cancel()
		})
		return cmp.Or(refusal, fmt.Sprint(err))
	}
	if why := join(testSecret); !strings.Contains(why, brokerSecretKey) {
		t.Errorf("with the wrong secret: %s", why)
	}
	start := func() *testNode {
		if why := join(otherSecret); why != "<nil>" {
			t.Fatal(why)
		}
		broker := runNode(t, dir, listen(t))
		broker.leaderOf(t, Control)
		return broker
	}

	broker := start()
	if slices.Contains(store.Names(), "evil.example") {
		t.Error("a broker has put a name into the server's certificate")
	}
	asLeader(t, []*testNode{store}, Control, func(l *Leader) error {
		_, err := admin{l, store.ID()}.forgetBroker(t.Context(), broker.ID())
		return err
	})
	<-broker.life.Done()
	if err := broker.stop(); !errors.Is(err, ErrForgotten) {
		t.Errorf("the forgotten broker ends with %v", err)
	}

	require.OK(t, start().stop())
	store.awaitStatus(t, "the broker has left", func(s health.Cluster) bool { return len(s.Brokers) == 0 })
	if removed := store.roster.get().Removed; len(removed) > 0 {
		t.Errorf("the roster keeps %v", removed)
	}
}
