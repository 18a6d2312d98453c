package brokerlink

import (
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestRosterFollowsAClientBetweenFronts(t *testing.T) {
	var told string
	h := NewHub(HubConfig{Superseded: func(broker.Disconnect) { told += "superseded " }, Broker: broker.Config{
		Connected:    func(broker.Connect) { told += "up " },
		Disconnected: func(broker.Disconnect) { told += "down " },
	}})
	r, a, next, b := &h.clients, new(peer), new(peer), new(peer)
	first, second := broker.Connect{Client: "c", Since: time.Unix(1, 0)}, broker.Connect{Client: "c", Since: time.Unix(2, 0)}
	r.join(a)
	r.join(b)
	r.connected(a, first)
	r.connected(a, first) // retold
	r.join(next)
	r.connected(next, first) // on the front's next link
	r.leave(a)
	r.connected(b, second)
	r.leave(next)
	r.leave(b)
	r.disconnected(b, broker.Disconnect{Connect: second})
	if told != "up up superseded down " {
		t.Error(told)
	}
}

// A process that was suspended reads an answer to a ping from long ago, before any timer has run.
func TestLateAnswerGrantsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, u := NewFront(FrontConfig{Log: slog.New(slog.DiscardHandler)}), new(uplink)
		f.broker = new(broker.Broker)
		f.extend(u, pong{}, leaseTime)
		if f.Lease() != nil {
			t.Fatal("no lease")
		}
		time.Sleep(time.Second)
		f.extend(u, pong{}, pingHold+leaseTime)
		if f.Lease() == nil {
			t.Error("clients are still served")
		}
	})
}

func TestOnlyAGapStartsCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, u := NewFront(FrontConfig{Log: slog.New(slog.DiscardHandler)}), new(uplink)
		f.broker = new(broker.Broker)
		for _, step := range []struct {
			name  string
			after time.Duration
			link  *uplink
			pong  pong
			want  bool
		}{
			{"the first lease", 0, u, pong{}, true},
			{"a late pong", time.Second, u, pong{}, false},
			{"missed changes", pingHold, u, pong{Missed: true}, true},
			{"a long outage", 2 * broker.MaxPause, u, pong{}, true},
			{"a change during a pause", time.Second, u, pong{Changes: []auth.Change{{}}}, true},
			{"a new link", pingHold, new(uplink), pong{}, true},
		} {
			time.Sleep(step.after)
			f.resume = make(chan none, 1)
			f.extend(step.link, step.pong, time.Since(f.epoch)+leaseTime)
			if got := len(f.resume) > 0; got != step.want {
				t.Errorf("after %s, it catches up: %v", step.name, got)
			}
		}
	})
}

func FuzzSight(f *testing.F) {
	for _, s := range []traceEvent{{Passed: &broker.Passed{Type: mqtt.CONNECT}, Packet: []byte{0x10, 5}}, {Decided: &broker.Decided{On: broker.OnConnect}}} {
		b, _ := rpc.Marshal([]traceEvent{s, s})
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		shown := func(c broker.Connect) {
			if c.Who.Org != "ours00" {
				t.Errorf("the trace shows %v", c)
			}
		}
		v := viewer{refusedConns: map[uint64]refusedConn{}, Observer: &broker.Observer{Org: "ours00",
			Claims: func(broker.Connect, string) bool { return false },
			Passed: func(p broker.Passed) { shown(p.Connect) }, Decided: func(d broker.Decided) { shown(d.Connect) }}}
		all, _ := rpc.Unmarshal[[]traceEvent](b)
		for _, s := range all {
			v.show(s)
		}
	})
}

func TestTunnelOutlastsTheClientsLastByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var atControl, atFront rpc.Mux
		var served net.Conn
		a, b := net.Pipe()
		near, far := newTunnels(&atControl, nil), newTunnels(&atFront, func(nc net.Conn) { served = nc })
		near.start(rpc.Open(a, &atControl))
		far.start(rpc.Open(b, &atFront))
		defer near.conn.Close()
		if _, err := openTunnel.Call(t.Context(), near.conn, opening{Tunnel: 1}); err != nil {
			t.Fatal(err)
		}
		client, socket := newDuplex(nil)
		near.add(1, struct{ net.Conn }{socket})
		client.out.Close()
		_, _ = io.ReadAll(served)
		synctest.Wait()
		_, _ = io.WriteString(served, "goodbye")
		served.Close()
		if got, _ := io.ReadAll(client); string(got) != "goodbye" {
			t.Errorf("the client got %q", got)
		}
	})
}
