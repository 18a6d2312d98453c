package brokerlink

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// unchanging is a Verifier whose grants never change.
type unchanging struct{ auth.Verifier }

func (unchanging) Changes(ctx context.Context) iter.Seq2[auth.Change, error] {
	return func(func(auth.Change, error) bool) { <-ctx.Done() }
}

func withHub(t *testing.T, test func(*testing.T, *Hub)) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHub(HubConfig{Replaceable: true, Settings: func() (Settings, error) { return Settings{}, nil }, Broker: broker.Config{
			Log: slog.New(slog.DiscardHandler), Verifier: unchanging{}, Connected: func(broker.Connect) {}, Disconnected: func(broker.Disconnect) {},
		}})
		defer h.stop()
		h.Admit()
		test(t, h)
	})
}

func device(id string) auth.Principal {
	return auth.Principal{Org: "abc123", Kind: auth.Device, ID: id}
}

// linkStoreless links a front that has a lease, and one device with the front's name.
func linkStoreless(t *testing.T, h *Hub, name string, m *rpc.Mux) *rpc.Conn {
	near, far := net.Pipe()
	go func() { _ = h.ServeStoreless(t.Context(), name, far) }()
	conn := rpc.Open(near, m)
	synctest.Wait()
	_, pingErr := ping.Call(t.Context(), conn, pingOf{})
	_, err := report.Call(t.Context(), conn, []fact{{Connected: &broker.Connect{Who: device(name)}}})
	require.OK(t, errors.Join(pingErr, err))
	return conn
}

func TestStorelessFrontIsRefused(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		conn := linkStoreless(t, h, "broker", nil)
		for _, call := range []rpc.Method[auth.OrgID, none]{"keys.get", "keys.open", "front.tunnel"} {
			if _, err := call.Call(t.Context(), conn, "abc123"); !errors.Is(err, rpc.ErrUnknownMethod) {
				t.Errorf("%s: %v", call, err)
			}
		}
		for _, x := range []fact{{Gone: &auth.Principal{Org: "abc123"}}, {Warning: &warning{}}} {
			if _, err := report.Call(t.Context(), conn, []fact{x}); errs.CodeOf(err) != errs.Denied {
				t.Errorf("%+v: %v", x, err)
			}
		}
		if _, err := h.Dial(t.Context(), netip.AddrPort{}); !errors.Is(err, errNoFront) {
			t.Errorf("a connection of the console: %v", err)
		}
		if err := h.RefreshKeys(t.Context(), ""); !errors.Is(err, errNoFront) {
			t.Errorf("a rotation of keys: %v", err)
		}
	})
}

func TestDirectAsksOnlyTheFrontOfItsDevice(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		var asked atomic.Int32
		m := new(rpc.Mux)
		sendDirect.Handle(m, func(context.Context, broker.Direct) (broker.Outcome, error) {
			asked.Add(1)
			return broker.NotSent, nil
		})
		for i := range 12 {
			linkStoreless(t, h, strconv.Itoa(i), m)
		}
		name, _ := topic.ParseName("cmd")
		check := func(id string, want int32) {
			t.Helper()
			_, err := h.SendDirect(t.Context(), broker.Direct{To: broker.Recipient{Who: device(id)}, Topic: name})
			if got := asked.Swap(0); err != nil || got != want {
				t.Errorf("%d fronts were asked about %s, want %d: %v", got, id, want, err)
			}
		}
		check("unreported", 12)
		time.Sleep(2 * lagTime)
		check("7", 1)
		check("offline", 0)
	})
}

func TestNothingIsLeftOfFrontsThatHaveGone(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		m := new(rpc.Mux)
		getSnapshot.Handle(m, func(context.Context, none) (broker.Snapshot, error) { return broker.Snapshot{Wills: 1}, nil })
		for i := range 20 {
			conn := linkStoreless(t, h, strconv.Itoa(i), m)
			h.Snapshot()
			_ = conn.Close()
		}
		time.Sleep(2 * departedTime)
		synctest.Wait()
		for range 2 {
			if got := h.Snapshot().Wills; got != 20 {
				t.Errorf("the counter is %d", got)
			}
		}
		left := []int{len(h.peers), len(h.lagging), len(h.ledger.counters), len(h.clients.links), len(h.clients.open), len(h.clients.owners)}
		if slices.Max(left) > 0 {
			t.Errorf("entries are left: %v", left)
		}
	})
}
