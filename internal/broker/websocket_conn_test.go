package broker

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// timeout bounds the wait for anything that must happen.
const timeout = patience

// upgradeRequest has the key of the example in RFC 6455 section 1.3.
const upgradeRequest = "GET /mqtt HTTP/1.1\r\nHost: localhost\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n" +
	"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"

// A rawSocket is a WebSocket client that sends whatever frames a test makes. Reading it
// returns the data of the server's frames, and notes the control frames between them.
type rawSocket struct {
	net.Conn
	in     *bufio.Reader
	data   []byte   // of the current frame, not read yet
	pongs  []string // so far
	status int      // of the server's Close frame; 0: there was none
}

// openRaw sends the upgrade request on nc, with early in the same write. What the client
// sends goes out as it is, without a frame.
func (w *world) openRaw(nc net.Conn, early []byte) (*client, *rawSocket) {
	w.t.Helper()
	s := &rawSocket{Conn: nc, in: bufio.NewReader(nc)}
	c := newClient(w.t, s, mqtt.V5)
	c.raw(append([]byte(upgradeRequest), early...))
	_ = nc.SetReadDeadline(time.Now().Add(timeout))
	answer, err := http.ReadResponse(s.in, nil)
	require.OK(w.t, err)
	answer.Body.Close()
	if answer.StatusCode != http.StatusSwitchingProtocols {
		w.t.Fatal(answer.Status)
	}
	return c, s
}

// connectRaw connects over nc, and waits until the connection is polled. CONNECT does not wait
// for the answer to the upgrade request.
func (w *world) connectRaw(nc net.Conn, f func(*mqtt.Connect)) (*client, *rawSocket) {
	w.t.Helper()
	c, s := w.openRaw(nc, framed(hello(mqtt.V5, "ws", f)))
	if ack := expect[*mqtt.Connack](c); ack.Code != mqtt.Success {
		w.t.Fatal(ack.Code)
	}
	require.Eventually(w.t, timeout, "all are polled", func() bool { return w.polled() == int(w.b.Snapshot().Connected) })
	return c, s
}

func masked(first byte, payload []byte) []byte {
	return frame(nil, first, [4]byte{1, 2, 3, 4}, payload)
}

// framed returns one frame with all the packets.
func framed(packets ...mqtt.Packet) []byte {
	var b []byte
	for _, p := range packets {
		b = p.Append(b, mqtt.V5)
	}
	return masked(frameFinal|frameBinary, b)
}

func pingFrame(payload string) []byte { return masked(frameFinal|framePing, []byte(payload)) }

func closeFrame(status uint16) []byte {
	return masked(frameFinal|frameClose, binary.BigEndian.AppendUint16(nil, status))
}

func (s *rawSocket) Read(b []byte) (int, error) {
	for len(s.data) == 0 {
		if s.status != 0 {
			return 0, io.EOF
		}
		if err := s.readFrame(); err != nil {
			return 0, err
		}
	}
	n := copy(b, s.data)
	s.data = s.data[n:]
	return n, nil
}

// readFrame reads one frame. It takes no fragments and no empty messages, which some clients
// cannot handle.
func (s *rawSocket) readFrame() error {
	var header [4]byte
	if _, err := io.ReadFull(s.in, header[:2]); err != nil {
		return err
	}
	size := int(header[1])
	if size == 126 {
		if _, err := io.ReadFull(s.in, header[2:]); err != nil {
			return err
		}
		size = int(binary.BigEndian.Uint16(header[2:]))
	}
	payload := make([]byte, size)
	if _, err := io.ReadFull(s.in, payload); err != nil {
		return err
	}
	switch {
	case header[0] == frameFinal|frameBinary && header[1] <= 126 && size > 0:
		s.data = payload
	case header[0] == frameFinal|framePong && size <= 125:
		s.pongs = append(s.pongs, string(payload))
	case header[0] == frameFinal|frameClose && size == 2:
		s.status = int(binary.BigEndian.Uint16(payload))
	default:
		return fmt.Errorf("a frame begins with % x", header)
	}
	return nil
}

// awaitPong reads until the latest Pong is this one. No data may come meanwhile.
func (s *rawSocket) awaitPong(t *testing.T, payload string) {
	t.Helper()
	_ = s.SetReadDeadline(time.Now().Add(timeout))
	for len(s.pongs) == 0 || s.pongs[len(s.pongs)-1] != payload {
		if err := s.readFrame(); err != nil || len(s.data) > 0 {
			t.Fatalf("waiting for the Pong %q: % x, %v", payload, s.data, err)
		}
	}
}

// awaitEnd requires that the server closes the connection, and sends nothing before.
func (s *rawSocket) awaitEnd(t *testing.T) {
	t.Helper()
	_ = s.SetReadDeadline(time.Now().Add(timeout))
	if b, err := s.in.ReadByte(); !errors.Is(err, io.EOF) {
		t.Fatalf("after the Close frame: %#x, %v", b, err)
	}
}

// A polled connection may run dry after any byte of a frame, and goes on from there. That
// holds for empty frames, fragments, and Pings between them.
func TestWebSocketRunsDryAnywhere(t *testing.T) {
	w := start(t, nil)
	c, s := w.connectRaw(w.dial(nil), nil)
	other := w.connect(mqtt.V5, "other", nil)
	packet := pub("a", strings.Repeat("x", 130), 1, 7).Append(nil, mqtt.V5)
	stream := slices.Concat(
		masked(frameFinal|frameBinary, packet[:1]), masked(frameFinal|frameBinary, nil),
		masked(frameBinary, packet[1:4]), pingFrame("between"), masked(frameContinue, nil),
		masked(frameFinal|frameContinue, packet[4:]))
	for cut := 1; cut < len(stream); cut++ {
		c.raw(stream[:cut])
		other.ping() // half a frame holds up nobody
		c.raw(stream[cut:])
		c.expectAck(mqtt.PUBACK, 7, mqtt.Success)
		s.awaitPong(t, "between")
		s.pongs = nil
	}
}

// All that arrives at once is served, though the system tells of it only once: many frames in one
// TLS record, and many packets in one frame.
func TestWebSocketBurst(t *testing.T) {
	w := start(t, nil)
	c, _ := w.connectRaw(w.dial(nil), nil)
	const n = 20
	payload := strings.Repeat("x", 3000)
	var frames []byte
	var packets []mqtt.Packet
	for i := range uint16(n) {
		frames = append(frames, framed(pub("a", payload, 1, 1+i))...)
		packets = append(packets, pub("a", payload, 1, 1+i))
	}
	for _, burst := range [][]byte{frames, framed(packets...)} {
		c.raw(burst)
		for i := range uint16(n) {
			c.expectAck(mqtt.PUBACK, 1+i, mqtt.Success)
		}
	}
}

// Each Ping gets its Pong, before CONNECT and after it, with no packet to carry it along.
func TestWebSocketPongs(t *testing.T) {
	w := start(t, nil)
	c, s := w.openRaw(w.dial(nil), pingFrame("early"))
	s.awaitPong(t, "early")
	c.raw(framed(hello(mqtt.V5, "ws", nil)))
	expect[*mqtt.Connack](c)
	require.Eventually(t, timeout, "it is polled", func() bool { return w.polled() == 1 })
	c.raw(slices.Concat(pingFrame("1"), masked(frameFinal|framePong, []byte("unasked")), pingFrame(""), pingFrame("3")))
	s.awaitPong(t, "3")
	if want := []string{"early", "1", "", "3"}; !slices.Equal(s.pongs, want) {
		t.Errorf("got %q, want %q", s.pongs, want)
	}
}

// webSocketConn returns the broker's only connection over a WebSocket.
func (w *world) webSocketConn() (*conn, *webSocket) {
	w.b.mu.Lock()
	defer w.b.mu.Unlock()
	for c := range w.b.conns {
		if ws, ok := c.nc.(*webSocket); ok {
			return c, ws
		}
	}
	w.t.Fatal("there is no WebSocket")
	return nil, nil
}

// onSocket calls f with the descriptor of a connection's socket.
func onSocket(t *testing.T, c *conn, f func(fd int) error) {
	t.Helper()
	var failure error
	err := c.wire.Control(func(fd uintptr) { failure = f(int(fd)) })
	require.OK(t, errors.Join(err, failure))
}

func setSendBuffer(t *testing.T, c *conn, size int) {
	t.Helper()
	onSocket(t, c, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, size) })
}

// waitsForFullSocket reports whether the flusher is in a write, and the system has no room for it.
func waitsForFullSocket(t *testing.T, c *conn) bool {
	t.Helper()
	full := false
	onSocket(t, c, func(fd int) error {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		full = err == nil && ready == 0
		if errors.Is(err, unix.EINTR) {
			return nil
		}
		return err
	})
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return full && c.out.writing > 0
}

// A client that stops reading in the middle of a frame holds up nobody, and its Pings take
// little memory. When it reads again, no Pong has landed inside a frame.
func TestWebSocketSlowReader(t *testing.T) {
	w := start(t, nil)
	c, s := w.connectRaw(w.dialSmall(), nil)
	c.raw(framed(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "a", QoS: 1}}}))
	expect[*mqtt.Suback](c)
	other := w.connect(mqtt.V5, "other", nil)
	other.sub("marker", 0)
	server, ws := w.webSocketConn()
	require.Eventually(t, timeout, "both clients are polled", func() bool { return w.polled() == 2 })

	// A buffer whose size is set does not grow, so the socket stays full until the client reads.
	setSendBuffer(t, server, 4<<10)
	const sent = 3
	payload := func(i int) string { return strings.Repeat(fmt.Sprintf("%04d", i), 25_000) }
	for i := range sent {
		other.publish("a", payload(i))
	}
	require.Eventually(t, timeout, "the socket fills", func() bool { return waitsForFullSocket(t, server) })
	pings := bytes.Repeat(pingFrame(strings.Repeat("p", 125)), 100)
	c.raw(slices.Concat(pings, pingFrame("last"), framed(pub("marker", "", 0, 0))))
	other.receive("marker", "")
	ws.mu.Lock()
	waiting := len(ws.pongs)
	ws.mu.Unlock()
	if waiting > maxPongs+127 {
		t.Errorf("%d bytes of Pongs wait", waiting)
	}
	require.Eventually(t, timeout, "the socket is still full", func() bool { return waitsForFullSocket(t, server) })
	setSendBuffer(t, server, 128<<10)
	for i := range sent {
		p := expect[*mqtt.Publish](c)
		if string(p.Payload) != payload(i) {
			t.Fatalf("message %d is damaged", i)
		}
		c.raw(framed(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}))
	}
	s.awaitPong(t, "last")
}

// However a WebSocket ends, what came before is served, the server sends one Close frame with the
// right status, and only DISCONNECT discards the will.
func TestWebSocketEnds(t *testing.T) {
	for _, tt := range []struct {
		name   string
		send   []byte
		status int
		will   bool
	}{
		{"Close", closeFrame(1001), 1001, true},
		{"Close between fragments", slices.Concat(masked(frameBinary, []byte{0x30}), closeFrame(4000)), 4000, true},
		{"DISCONNECT and Close", slices.Concat(framed(&mqtt.Disconnect{}), closeFrame(1000)), 1000, false},
		{"text", masked(frameFinal|frameText, []byte("x")), 1003, true},
		{"a fragmented Ping", masked(framePing, nil), 1002, true},
		{"a malformed packet", masked(frameFinal|frameBinary, []byte{0, 0}), 1000, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := start(t, nil)
			witness := w.connect(mqtt.V5, "witness", nil)
			witness.sub("#", 0)
			c, s := w.connectRaw(w.dial(nil), func(p *mqtt.Connect) {
				p.Will = &mqtt.Will{Topic: "will", Payload: []byte("gone")}
			})
			c.raw(slices.Concat(framed(pub("a", "before", 0, 0)), tt.send))
			c.closed()
			if s.status != tt.status {
				t.Errorf("status %d, want %d", s.status, tt.status)
			}
			s.awaitEnd(t)
			witness.receive("a", "before")
			if tt.will {
				witness.receive("will", "gone")
			}
			require.Eventually(t, timeout, "it is gone", func() bool { return w.b.door.Counts().Open == 1 })
			witness.ping()
		})
	}
}

// After DISCONNECT the server completes the closing handshake, but does not wait for it without end.
func TestWebSocketAwaitsClose(t *testing.T) {
	for name, answers := range map[string]bool{"the client answers": true, "the client is silent": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, nil, func(t *testing.T, w *world) {
				c, s := w.openRaw(w.dial(nil), framed(hello(mqtt.V5, "ws", nil)))
				expect[*mqtt.Connack](c)
				c.raw(framed(&mqtt.Disconnect{}))
				c.closed()
				begun, want := time.Now(), closeTimeout
				if answers {
					want = time.Second
					time.Sleep(want)
					c.raw(closeFrame(1000))
				}
				s.awaitEnd(t)
				if took := time.Since(begun); took != want {
					t.Errorf("closed after %v, want %v", took, want)
				}
			})
		})
	}
}

// A polled client that is taken over learns why, and then gets a Close frame.
func TestWebSocketTakenOver(t *testing.T) {
	w := start(t, nil)
	c, s := w.connectRaw(w.dial(nil), nil)
	w.connect(mqtt.V5, "ws", nil)
	if code := c.closed(); code != mqtt.SessionTakenOver || s.status != 1000 {
		t.Errorf("code %v, status %d", code, s.status)
	}
}

// Frames without MQTT in them count against the client's rates.
func TestWebSocketFramesAreCharged(t *testing.T) {
	limits := quota.Limits{}.With(quota.ClientMessageRate, 10).With(quota.ClientByteRate, 1024)
	for limit, frames := range map[quota.Limit][]byte{
		quota.ClientMessageRate: bytes.Repeat(pingFrame(""), 40),
		quota.ClientByteRate:    bytes.Repeat(masked(frameFinal|frameBinary, nil), 600),
	} {
		t.Run(limit.String(), func(t *testing.T) {
			limitedBubble(t, limits, func(t *testing.T, w *world, log *quota.Log) {
				c, _ := w.openRaw(w.dial(nil), framed(hello(mqtt.V5, "ws", nil)))
				expect[*mqtt.Connack](c)
				begun := time.Now()
				c.raw(slices.Concat(frames, framed(&mqtt.Pingreq{})))
				expect[*mqtt.Pingresp](c)
				if took := time.Since(begun); took < time.Second {
					t.Errorf("answered after %v", took)
				}
				event(t, log, testOrg, limit, quota.Delayed)
			})
		})
	}
}
