package sessionlink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

type idleSink struct{}

func (idleSink) Deliver(*engine.Message, engine.Delivery) {}
func (idleSink) Wake()                                    {}
func (idleSink) Lost(error)                               {}

// visit has a new broker claim a session of that kind of owner, and go without a word.
func (r *rig) visit(node uint64, owner auth.Kind) error {
	c := NewClient(ClientConfig{
		Groups: 1, GroupOf: func(engine.PartitionID) int { return 0 }, LeaderTimeout: timeout, Log: discard,
		Loaded: func(int) uint64 { return 0 },
		Dial: func(ctx context.Context, _ int) (net.Conn, error) {
			return r.dial(0, func(h *Host, nc net.Conn) { h.ServeClients(ctx, node, nc) })
		},
	})
	id := engine.SessionID{Owner: auth.Principal{Org: testOrg, Kind: owner, ID: "history"}, Client: fmt.Sprint(node)}
	_, err := c.Claim(r.t.Context(), engine.Claim{ID: id, Sink: idleSink{}})
	return errors.Join(err, c.Close())
}

func TestBrokerCannotClaimTheServersSessions(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		if err := r.visit(100, auth.System); !errors.Is(err, errExpelled) {
			t.Errorf("got %v", err)
		}
	})
}

func TestTokensOfBrokersGoWithThem(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		for node := range uint64(20) {
			require.OK(t, r.visit(100+node, auth.Device))
		}
		time.Sleep(2 * absentTime)
		r.crash()
		r.lead()
		if got := len(r.host.allHolders()); got != len(r.nodes) {
			t.Errorf("a new leader waits for %d nodes", got)
		}
	})
}
