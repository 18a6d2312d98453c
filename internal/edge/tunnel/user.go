package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/link"
)

// An Entrance is the user's end of a tunnel.
type Entrance struct{ session *yamux.Session }

// Enter completes a tunnel over c, which leads through the server. Closing c ends it.
func Enter(ctx context.Context, c net.Conn, own tls.Certificate) (*Entrance, error) {
	a, err := answer(c)
	if err != nil {
		return nil, err
	}
	t, err := secure(ctx, c, tls.Client, own, a.Certificate)
	if err != nil {
		return nil, err
	}
	return &Entrance{link.Multiplex(t, true)}, nil
}

func answer(c net.Conn) (a link.Answer, err error) {
	if err = link.Read(c, &a); err == nil && a.Error != "" {
		err = errors.New(safetext.Printable(a.Error, 500))
	}
	return a, err
}

// Closed reports whether the tunnel has ended.
func (e *Entrance) Closed() bool { return e.session.IsClosed() }

// Dial connects to the target. Closing the connection ends only the writing.
func (e *Entrance) Dial() (net.Conn, error) {
	s, err := e.session.Open()
	if err != nil {
		return nil, err
	}
	if _, err := answer(s); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Forward connects everyone who connects to ln with the target, until the tunnel or
// ctx ends. It calls failed for each connection that it could not make.
func (e *Entrance) Forward(ctx context.Context, ln *Port, failed func(error)) {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all.Go(func() {
		select {
		case <-ctx.Done():
		case <-e.session.CloseChan():
		}
		ln.Close()
	})
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		all.Go(func() {
			defer c.Close()
			c := c.(*tls.Conn)
			greeting, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			if err := c.HandshakeContext(greeting); err != nil {
				failed(fmt.Errorf("a local client did not complete TLS: %w", err))
			} else if s, err := e.Dial(); err != nil {
				failed(err)
			} else {
				splice(ctx, s, c)
			}
		})
	}
}

// A Port is where the user's own programs connect to a tunnel. Like every listener of
// KeepMQ it speaks TLS; inside that is the target's protocol.
type Port struct {
	net.Listener
	Certificate []byte // self-signed, in DER
}

// Listen opens a Port on the loopback address; 0 picks a free number.
func Listen(port uint16) (*Port, error) {
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)}
	own, err := NewCertificate(address.IP)
	if err != nil {
		return nil, err
	}
	ln, err := tls.Listen("tcp", address.String(), &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}})
	return &Port{ln, own.Certificate[0]}, err
}
