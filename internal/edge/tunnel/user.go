package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"

	"github.com/hashicorp/yamux"

	"github.com/keepmq/keepmq/internal/clip"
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
		err = errors.New(clip.Printable(a.Error, 500))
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
// ctx ends. It tells failed of each connection that it could not make.
func (e *Entrance) Forward(ctx context.Context, ln *net.TCPListener, failed func(error)) {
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
		c, err := ln.AcceptTCP()
		if err != nil {
			return
		}
		all.Go(func() {
			defer c.Close()
			if s, err := e.Dial(); err != nil {
				failed(err)
			} else {
				splice(ctx, s, c)
			}
		})
	}
}

// Listen opens the port that the user's own programs connect to; 0 picks a free one.
// They speak the target's protocol, not TLS, so it is always on the loopback address.
func Listen(port uint16) (*net.TCPListener, error) {
	return net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
}
