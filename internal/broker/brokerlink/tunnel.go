package brokerlink

import (
	"context"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// stallTime is how long one end of a tunnel may refuse to read.
const stallTime = time.Minute

// A chunk is the next bytes of a tunnel. Each direction has one in flight.
type chunk struct {
	Tunnel uint64
	Data   []byte // empty: the end
}

type opening struct {
	Tunnel uint64
	Client netip.AddrPort
}

const (
	openTunnel rpc.Method[opening, none] = "front.tunnel"
	push       rpc.Method[chunk, none]   = "tunnel.push"
)

// Carry hands a client that reached control to a front, as if it had connected to the
// MQTT port from the given address. TLS has not begun on nc. Carry takes nc over.
func (h *Hub) Carry(ctx context.Context, nc net.Conn, client netip.AddrPort) error {
	p := h.serving()
	if p == nil {
		nc.Close()
		return errNoFront
	}
	id := p.tunnels.last.Add(1)
	if _, err := openTunnel.Call(ctx, p.conn, opening{id, client}); err != nil {
		nc.Close()
		return err
	}
	p.tunnels.add(id, nc) // in time, because a TLS server never speaks first
	return nil
}

// Dial is Carry for a client inside control.
func (h *Hub) Dial(ctx context.Context, client netip.AddrPort) (net.Conn, error) {
	near, far := net.Pipe()
	if err := h.Carry(ctx, far, client); err != nil {
		return nil, err
	}
	return near, nil
}

// tunnels are the client connections that one link carries.
type tunnels struct {
	conn    *rpc.Conn
	started chan none // closed when conn is set
	last    atomic.Uint64
	pumps   sync.WaitGroup

	mu   sync.Mutex            // guards open, and adding to pumps
	open map[uint64]*tunnelEnd // nil after close
}

type tunnelEnd struct {
	net.Conn
	finished chan none // the other end has sent its last byte
}

// newTunnels serves tunnels on m. The other end may open them only if accept is set.
func newTunnels(m *rpc.Mux, accept func(net.Conn)) *tunnels {
	t := &tunnels{started: make(chan none), open: map[uint64]*tunnelEnd{}}
	push.Handle(m, t.receive)
	if accept != nil {
		openTunnel.Handle(m, func(_ context.Context, o opening) (none, error) {
			near, far := newDuplex(net.TCPAddrFromAddrPort(o.Client))
			t.add(o.Tunnel, near)
			accept(far)
			return none{}, nil
		})
	}
	return t
}

func (t *tunnels) start(conn *rpc.Conn) {
	t.conn = conn
	close(t.started)
}

func (t *tunnels) add(id uint64, nc net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil || t.open[id] != nil {
		nc.Close()
		return
	}
	end := &tunnelEnd{nc, make(chan none, 1)}
	t.open[id] = end
	t.pumps.Go(func() {
		<-t.started
		t.pump(id, nc)
		// A client that sees its connection close may assume that the broker has let it go.
		if _, atBroker := nc.(duplex); !atBroker {
			select {
			case <-end.finished:
			case <-t.conn.Done():
			case <-time.After(callTimeout):
			}
		}
		nc.Close()
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.open, id)
	})
}

func (t *tunnels) pump(id uint64, nc net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, _ := io.ReadAtLeast(nc, buf, 1)
		if _, err := push.Call(context.Background(), t.conn, chunk{id, buf[:n]}); err != nil || n == 0 {
			return
		}
	}
}

func (t *tunnels) receive(ctx context.Context, c chunk) (none, error) {
	t.mu.Lock()
	nc := t.open[c.Tunnel]
	t.mu.Unlock()
	if nc == nil {
		return none{}, net.ErrClosed
	}
	if len(c.Data) == 0 {
		if d, atBroker := nc.Conn.(duplex); atBroker {
			return none{}, d.out.Close()
		}
		signal(nc.finished)
		return none{}, nc.Close()
	}
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	_ = nc.SetWriteDeadline(time.Now().Add(stallTime))
	if _, err := nc.Write(c.Data); err != nil {
		nc.Close() // the pump ends the tunnel after it has sent any final bytes, such as a DISCONNECT
	}
	return none{}, nil
}

// close ends all tunnels. The link is already closed.
func (t *tunnels) close() {
	t.mu.Lock()
	open := t.open
	t.open = nil
	t.mu.Unlock()
	for _, nc := range open {
		nc.Close()
	}
	t.pumps.Wait()
}
