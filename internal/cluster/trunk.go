package cluster

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/keepmq/keepmq/internal/errs"
)

// A Trunk carries many streams to a service over one connection. A connection for each
// client would cost a handshake each, and run out of ports at about 28,000.
type Trunk struct {
	dial    func(context.Context) (net.Conn, error)
	dialing chan struct{} // one token, which guards session
	session *yamux.Session
}

// Trunk returns a Trunk to a service that the group's leader offers with Trunked.
func (c *Cluster) Trunk(group int, service string) *Trunk {
	return &Trunk{dialing: make(chan struct{}, 1), dial: func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, group, service) }}
}

// Open opens a stream.
func (t *Trunk) Open(ctx context.Context) (net.Conn, error) {
	s, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	nc, err := s.Open()
	if err != nil {
		s.Close()
		return nil, errs.Wrap(errs.Unavailable, err, errs.Message(errNoLeader))
	}
	return &stream{Conn: nc}, nil
}

func (t *Trunk) connect(ctx context.Context) (*yamux.Session, error) {
	select {
	case t.dialing <- struct{}{}:
		defer func() { <-t.dialing }()
	case <-ctx.Done():
		return nil, errNoLeader
	}
	if t.session == nil || t.session.IsClosed() {
		nc, err := t.dial(ctx)
		if err != nil {
			return nil, err
		}
		t.session, _ = yamux.Client(coalesce(nc), trunkConfig()) // fails only for a wrong config
	}
	return t.session, nil
}

// Trunked returns a Handler that runs serve for each stream of a Trunk.
func Trunked(serve func(net.Conn)) Handler {
	return func(_ context.Context, _ uint64, nc net.Conn) {
		var streams sync.WaitGroup
		defer streams.Wait()
		s, _ := yamux.Server(coalesce(nc), trunkConfig()) // fails only for a wrong config
		defer s.Close()
		for {
			nc, err := s.Accept()
			if err != nil {
				return
			}
			streams.Go(func() { serve(&stream{Conn: nc}) })
		}
	}
}

func trunkConfig() *yamux.Config {
	c := yamux.DefaultConfig()
	c.LogOutput, c.AcceptBacklog, c.KeepAliveInterval, c.StreamCloseTimeout = io.Discard, 4096, time.Second, 30*time.Second
	return c
}

// A stream closes in both directions. yamux alone leaves a Read waiting for the peer.
type stream struct{ net.Conn }

func (s *stream) CloseWrite() error { return s.Conn.Close() }

func (s *stream) Close() error {
	_ = s.SetDeadline(time.Unix(1, 0))
	go s.Conn.Close() // it waits for the trunk, and ends with it at the latest
	return nil
}
