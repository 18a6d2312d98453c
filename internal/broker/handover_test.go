package broker

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nettest"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// relayed connects a client as a node of an earlier release does. Package test/robustness/cluster does it with a real one.
func (w *world) relayed(p *mqtt.Connect, ref auth.Ref) *client {
	body, err := rpc.Marshal(handover{Client: p.ClientID, Connect: p.Append(nil, p.Version), Ref: ref, WebSocket: true,
		Remote: netip.MustParseAddrPort("192.0.2.1:1"), Certificate: w.pki.issue("abc123/u", time.Hour).Certificate[0]})
	require.OK(w.t, err)
	near, far := nettest.Pipe()
	go w.b.ServeHandover(far)
	if _, err := near.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)); err != nil {
		w.t.Fatal(err)
	}
	return newClient(w.t, near, p.Version)
}

func TestHandover(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		facts := make(chan Connect, 3)
		w := start(t, func(c *Config) { c.Connected = func(f Connect) { facts <- f } })
		direct := w.connect(v, "direct", nil)
		direct.sub("#", 0)
		ref := w.b.allConns()[0].grant.Load().Ref()
		<-facts

		ref.Client = "relayed"
		c, large := w.relayed(hello(v, "relayed", nil), ref), strings.Repeat("0123456789", 20_000)
		expect[*mqtt.Connack](c)
		if f := <-facts; f.Client != "relayed" || !f.WebSocket || f.Certificate != "abc123/u" || f.Address != "192.0.2.1" {
			t.Errorf("%+v", f)
		}
		c.send(pub("a", large, 0, 0))
		direct.receive("a", large)

		w.dir.set(testOrg, "u", func(u *user) { u.refused = errs.E(errs.Denied, "disabled") })
		c.closed()
		if ack := expect[*mqtt.Connack](w.relayed(hello(v, "relayed", nil), ref)); ack.Code == mqtt.Success {
			t.Error("a client that was revoked on its way is let in")
		}
	})
}

func FuzzHandover(f *testing.F) {
	body, _ := rpc.Marshal(handover{Client: "c", Connect: hello(mqtt.V5, "c", nil).Append(nil, mqtt.V5), Remote: netip.MustParseAddrPort("[::1]:1")})
	f.Add(slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body, []byte("next")))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		if _, err := readHandover(r); err == nil && len(b)-r.Len() != 4+int(binary.BigEndian.Uint32(b)) {
			t.Errorf("%d of %d bytes are left", r.Len(), len(b))
		}
	})
}
