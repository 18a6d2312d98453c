package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/tcpack"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// directTo returns a message on cmd/pump for the connection with a client identifier.
func (w *world) directTo(t *testing.T, client, id string) Direct {
	t.Helper()
	name, err := topic.ParseName("cmd/pump")
	require.OK(t, err)
	for _, c := range w.b.allConns() {
		if c.client() == client {
			return Direct{To: Recipient{Who: c.id.Owner, Client: client}, ID: id, Topic: name, Payload: []byte(id)}
		}
	}
	t.Fatalf("%s is not connected", client)
	return Direct{}
}

// offer starts to send m, and returns a function that checks the outcome.
func (w *world) offer(ctx context.Context, t *testing.T, m Direct) func(Outcome) {
	done := make(chan Outcome, 1)
	go func() {
		outcome, _ := w.b.SendDirect(ctx, m) // a local broker has no error
		done <- outcome
	}()
	return func(want Outcome) {
		t.Helper()
		if got := <-done; got != want {
			t.Fatalf("message %q has the outcome %d, want %d", m.ID, got, want)
		}
	}
}

func TestDirectGoesToItsSubscribedRecipientOnly(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		w := start(t, nil)
		device, observer := w.connect(v, "pump", nil), w.connect(v, "observer", nil)
		observer.sub("cmd/#", 1)
		m := w.directTo(t, "pump", "1")
		w.offer(t.Context(), t, m)(NotSent)

		device.sub("cmd/+", 2)
		foreign, named, probe, expired := m, m, m, m
		foreign.To.Who.Org = "other1"
		named.To.Named = []int{1}
		probe.Probe = true
		expired.Expires = time.Now().Add(-time.Second)
		w.offer(t.Context(), t, foreign)(NotSent)
		w.offer(t.Context(), t, named)(NotSent)
		w.offer(t.Context(), t, probe)(Subscribed)
		w.offer(t.Context(), t, expired)(NotSent)

		ends := w.offer(t.Context(), t, m)
		p := device.receive("cmd/pump", "1")
		device.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		ends(Acknowledged)
		observer.ping()
	})
}

func TestDirectWithQoS0IsNotAcknowledged(t *testing.T) {
	w := start(t, nil)
	device := w.connect(mqtt.V311, "pump", nil)
	device.sub("cmd/pump", 0)
	w.offer(t.Context(), t, w.directTo(t, "pump", "1"))(Written)
	device.receive("cmd/pump", "1")
}

// A new leader offers again what the previous one has sent.
func TestDirectIsNotRepeatedOnOneConnection(t *testing.T) {
	w := start(t, nil)
	device := w.connect(mqtt.V5, "pump", nil)
	device.sub("cmd/pump", 1)
	m := w.directTo(t, "pump", "1")
	ctx, cancel := context.WithCancel(t.Context())
	ends := w.offer(ctx, t, m)
	p := device.receive("cmd/pump", "1")
	cancel()
	ends(Unconfirmed)

	ends = w.offer(t.Context(), t, m)
	device.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID, Code: mqtt.UnspecifiedError})
	ends(Rejected)
	w.offer(t.Context(), t, m)(Rejected)
	device.ping()
}

func TestDirectIsNotKeptByPersistentSession(t *testing.T) {
	w := start(t, nil)
	persistent := func(p *mqtt.Connect) { p.CleanStart = false }
	device := w.connect(mqtt.V311, "pump", persistent)
	device.sub("cmd/pump", 1)
	ends := w.offer(t.Context(), t, w.directTo(t, "pump", "1"))
	device.receive("cmd/pump", "1")
	device.cut()
	ends(Unconfirmed)

	device = w.resume(mqtt.V311, "pump", true, persistent)
	ends = w.offer(t.Context(), t, w.directTo(t, "pump", "2"))
	p := device.receive("cmd/pump", "2")
	device.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	ends(Acknowledged)
	device.ping()
}

func TestDirectWaitsForRoomInTheWindow(t *testing.T) {
	w := start(t, nil)
	device := w.connect(mqtt.V5, "pump", func(p *mqtt.Connect) { p.Properties.ReceiveMaximum = mqtt.Some[uint16](1) })
	device.sub("cmd/pump", 1)
	first := w.offer(t.Context(), t, w.directTo(t, "pump", "1"))
	p := device.receive("cmd/pump", "1")
	late := w.directTo(t, "pump", "late")
	late.Expires = time.Now().Add(10 * time.Millisecond)
	w.offer(t.Context(), t, late)(NotSent)

	second := w.offer(t.Context(), t, w.directTo(t, "pump", "2"))
	device.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	first(Acknowledged)
	p = device.receive("cmd/pump", "2")
	device.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	second(Acknowledged)
}

func TestDirectMayBeAcknowledgedAfterItsExpiry(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		device := w.connect(mqtt.V5, "pump", func(p *mqtt.Connect) { p.KeepAlive = 600 })
		device.sub("cmd/pump", 1)
		m := w.directTo(t, "pump", "1")
		m.Expires = time.Now().Add(time.Second)
		ends := w.offer(t.Context(), t, m)
		p := device.receive("cmd/pump", "1")
		time.Sleep(ackGrace)
		device.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		ends(Acknowledged)

		m = w.directTo(t, "pump", "2")
		m.Expires = time.Now().Add(time.Second)
		ends = w.offer(t.Context(), t, m)
		device.receive("cmd/pump", "2")
		ends(Unconfirmed)
		if late := time.Since(m.Expires); late != ackGrace {
			t.Errorf("the connection ended %v after the expiry", late)
		}
	})
}

// A closed socket would go on sending, so a device whose link comes back would get the message late.
func TestDirectInTheKernelDoesNotArriveLate(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells what a socket has yet to send")
	}
	for _, end := range []string{"expiry", "takeover"} {
		t.Run(end, func(t *testing.T) {
			w := start(t, nil)
			device := newClient(t, w.dialSmall(), mqtt.V311)
			device.send(hello(mqtt.V311, "pump", nil))
			expect[*mqtt.Connack](device)
			device.sub("cmd/pump", 1)
			c := w.b.allConns()[0]
			m := w.directTo(t, "pump", "1")
			m.Payload, m.Expires = make([]byte, 24<<10), time.Now().Add(time.Hour)
			ends := w.offer(t.Context(), t, m)
			require.Eventually(t, timeout, "the kernel has the message", func() bool { return tcpack.Pending(c.peer.raw) && c.isFlushed() })
			if end == "takeover" {
				w.connect(mqtt.V311, "pump", nil)
			} else {
				c.expireDirect()
			}
			ends(Unconfirmed)
			// Reading before the reset would make room for the rest of the message.
			require.Eventually(t, timeout, "the device's connection is reset", func() bool { return wasReset(t, device.nc) })
			if p, err := device.packet(); err == nil {
				t.Errorf("the device has received a %T", p)
			}
		})
	}
}

// wasReset reports whether the socket beneath a TLS connection has lost its peer. It reads nothing.
func wasReset(t *testing.T, c net.Conn) bool {
	t.Helper()
	raw, err := c.(*tls.Conn).NetConn().(*net.TCPConn).SyscallConn()
	require.OK(t, err)
	var peerErr error
	require.OK(t, raw.Control(func(fd uintptr) { _, peerErr = syscall.Getpeername(int(fd)) }))
	return errors.Is(peerErr, syscall.ENOTCONN)
}

// isFlushed reports whether a direct message is in flight, and the kernel has taken all of it.
func (c *conn) isFlushed() bool {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return c.out.direct != nil && len(c.out.buf) == 0 && !c.out.running
}

// expireDirect lets the direct messages in flight expire now.
func (c *conn) expireDirect() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for _, f := range c.out.direct.open {
		f.expiry.Reset(0)
	}
}

func TestDirectAboveMaximumPacketSize(t *testing.T) {
	w := start(t, nil)
	device := w.connect(mqtt.V5, "pump", func(p *mqtt.Connect) { p.Properties.MaximumPacketSize = mqtt.Some[uint32](200) })
	device.sub("cmd/pump", 1)
	m := w.directTo(t, "pump", "1")
	m.Payload = make([]byte, 200)
	w.offer(t.Context(), t, m)(TooLarge)
	device.ping()
}
