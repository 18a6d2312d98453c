package desk

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// A Wire is one connection.
type Wire struct {
	nc      *tls.Conn
	version mqtt.Version
	Packets chan mqtt.Packet // closed at the end of the connection
	gone    chan struct{}    // closed by close
	buf     []byte
}

// Dial opens a connection, and sends nothing.
func Dial(ctx context.Context, address string, config *tls.Config, v mqtt.Version) (*Wire, error) {
	d := tls.Dialer{Config: config}
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	nc, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	w := &Wire{nc: nc.(*tls.Conn), version: v, Packets: make(chan mqtt.Packet, 4096), gone: make(chan struct{})}
	go w.read()
	return w, nil
}

func (w *Wire) read() {
	defer close(w.Packets)
	r := mqtt.NewReader(w.nc, 1<<20)
	for {
		p, err := r.Packet(w.version)
		if err != nil {
			return
		}
		if pub, ok := p.(*mqtt.Publish); ok {
			p = pub.Clone()
		}
		select {
		case w.Packets <- p:
		case <-w.gone:
			return
		}
	}
}

// Write sends packets. An error shows at the reader, too.
func (w *Wire) Write(packets ...mqtt.Packet) {
	w.buf = w.buf[:0]
	for _, p := range packets {
		w.buf = p.Append(w.buf, w.version)
	}
	_ = w.nc.SetWriteDeadline(time.Now().Add(Patience))
	if _, err := w.nc.Write(w.buf); err != nil {
		_ = w.nc.NetConn().Close()
	}
}

// Close cuts the connection and waits for the reader.
func (w *Wire) Close() {
	close(w.gone)
	_ = w.nc.NetConn().Close()
	for range w.Packets {
	}
}

// Next returns the next packet, or nil if the connection ends first.
func (w *Wire) Next() mqtt.Packet {
	select {
	case p := <-w.Packets:
		return p
	case <-time.After(Patience):
		return nil
	}
}

// Gets reports whether a message on topic comes.
func (w *Wire) Gets(topic string) bool {
	for late := time.Now().Add(Patience); time.Now().Before(late); {
		switch p := w.Next().(type) {
		case nil:
			return false
		case *mqtt.Publish:
			if string(p.Topic) == topic {
				return true
			}
		}
	}
	return false
}

// Acknowledgement returns the acknowledgement of the message with identifier 8,
// or nil if the connection ends first.
func (w *Wire) Acknowledgement() *mqtt.Ack {
	for {
		switch p := w.Next().(type) {
		case nil:
			return nil
		case *mqtt.Ack:
			if p.PacketID == 8 {
				return p
			}
		}
	}
}
