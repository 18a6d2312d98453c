package broker

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nettest"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/streammux"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// entryTo starts a broker that hands all its clients to owner, over a polled trunk.
func entryTo(owner *world, change ...func(*Config)) *world {
	w := &world{t: owner.t, dir: owner.dir, eng: owner.eng, pki: owner.pki}
	ln := owner.b.poll().Listen(w.listen())
	defer ln.Close()
	near, err := net.Dial("tcp", w.addr)
	if err != nil {
		w.t.Fatal(err)
	}
	far, err := ln.Accept()
	if err != nil {
		w.t.Fatal(err)
	}
	client, server := tls.Client(owner.b.poll().Wrap(near), w.tlsConfig()), tls.Server(far, owner.b.TLS())
	var ends sync.WaitGroup
	ends.Go(func() { _ = server.Handshake(); streammux.New(server).Run(owner.b.ServeHandover) })
	if err := client.Handshake(); err != nil {
		w.t.Fatal(err)
	}
	session := streammux.New(client)
	ends.Go(func() { session.Run(nil) })
	w.t.Cleanup(func() { far.Close(); ends.Wait() })
	w.serve(func(c *Config) {
		c.Local = func(auth.OrgID) bool { return false }
		c.Owner = func(context.Context, auth.OrgID) (net.Conn, error) { return session.Open() }
		for _, f := range change {
			f(c)
		}
	})
	eventually(w.t, "the owner is serving", owner.b.watching.Load)
	return w
}

func everyOrg(auth.OrgID) bool { return true }

func TestHandover(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		owner := start(t, nil)
		entry := entryTo(owner)
		sub := entry.connect(v, "sub", nil)
		sub.sub("#", 0)
		hasty, large := newClient(t, entry.dial(nil), v), strings.Repeat("0123456789", 20_000)
		hasty.send(hello(v, "hasty", willed(0)), pub("a", large, 0, 0), &mqtt.Disconnect{})
		expect[*mqtt.Connack](hasty)
		sub.receive("a", large)
		hasty.closed()
		sub.ping() // and no will
		entry.connect(v, "cut", willed(0)).cut()
		sub.receive("will", "gone")

		first := entry.connect(v, "twice", nil)
		owner.connect(v, "twice", nil)
		if code := first.closed(); v == mqtt.V5 && code != mqtt.SessionTakenOver {
			t.Errorf("takeover: %v", code)
		}
		eventually(t, "clients count at the owner", func() bool { return owner.b.Clients(everyOrg) == 2 && entry.b.Clients(everyOrg) == 0 })
		owner.dir.set(testOrg, "u", func(u *user) { u.refused = errs.E(errs.Denied, "disabled") })
		sub.closed()
	})
}

func TestHandoverKeepsTheClientsFacts(t *testing.T) {
	facts := make(chan Connect, 1)
	entry := entryTo(start(t, func(c *Config) { c.Connected = func(f Connect) { facts <- f } }))
	conf := entry.tlsConfig()
	conf.Certificates = []tls.Certificate{entry.pki.issue("abc123/v", time.Hour)}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}}
	ws, _, err := websocket.Dial(t.Context(), "wss://"+entry.addr, &websocket.DialOptions{HTTPClient: web, Subprotocols: []string{"mqtt"}})
	if err != nil {
		t.Fatal(err)
	}
	defer ws.CloseNow()
	c := newClient(t, websocket.NetConn(t.Context(), ws, websocket.MessageBinary), mqtt.V5)
	c.send(hello(mqtt.V5, "", nil))
	assigned := expect[*mqtt.Connack](c).Properties.AssignedClientID.Or("none")
	c.ping()
	if f := <-facts; f.Client != assigned || !f.WebSocket || f.Certificate != "abc123/v" || f.Who.ID != "v" || f.Address != "127.0.0.1" {
		t.Errorf("%+v, assigned %q", f, assigned)
	}
	entry.b.Release(everyOrg, nil)
	c.closed()
}

func TestHandoverAfterAnExchange(t *testing.T) {
	c := entryTo(start(t, nil)).asked("asking", "u")
	c.send(further("secret-u"))
	if p := expect[*mqtt.Connack](c).Properties; p.AuthMethod.Or("") != "asking" || len(p.AuthData) == 0 {
		t.Errorf("connack: %+v", p)
	}
	c.send(again("abc123/u"))
	c.expectAuth(mqtt.ContinueAuthentication, "asking")
	c.send(further("secret-u"))
	c.expectAuth(mqtt.Success, "asking")
}

func TestHandoverRefused(t *testing.T) {
	refused := func(w *world, code mqtt.ReasonCode, reason string) {
		t.Helper()
		if _, ack := w.try(hello(mqtt.V5, "c", nil)); ack.Code != code || ack.Properties.ReasonString.Or("") != reason {
			t.Errorf("got %+v, want %v: %s", ack, code, reason)
		}
	}
	former := start(t, func(c *Config) {
		c.Local = func(auth.OrgID) bool { return false }
		c.Owner = func(context.Context, auth.OrgID) (net.Conn, error) { return nil, errs.E(errs.Conflict, "no majority") }
	})
	refused(former, mqtt.ServerUnavailable, "no majority")
	refused(entryTo(former), mqtt.ServerUnavailable, errs.Message(errMoved))
	refused(entryTo(start(t, func(c *Config) { c.Verifier = newDirectory() })), mqtt.NotAuthorized, "no such user")
}

func TestSilentOwnerGetsNoPassword(t *testing.T) {
	near, far := nettest.Pipe()
	w := start(t, func(c *Config) {
		c.Owner = func(context.Context, auth.OrgID) (net.Conn, error) { return near, nil }
	})
	c := newClient(t, w.dial(nil), mqtt.V5)
	c.send(hello(mqtt.V5, "c", nil))
	var sent bytes.Buffer
	if _, err := readHandover(io.TeeReader(far, &sent)); err != nil || strings.Contains(sent.String(), "secret-u") {
		t.Errorf("sent %q, %v", &sent, err)
	}
	far.Close()
	if ack := expect[*mqtt.Connack](c); ack.Code != mqtt.ServerUnavailable {
		t.Errorf("connack %v", ack.Code)
	}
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
