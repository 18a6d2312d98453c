package cluster

import (
	"context"
	"net"

	"github.com/keepmq/keepmq/internal/cluster/streammux"
)

// A Trunk carries many streams to a service over one connection. A connection for each
// client would cost a handshake each, and run out of ports at about 28,000.
type Trunk struct {
	dial    func(context.Context) (net.Conn, error)
	turn    chan struct{} // one token, which guards session
	session *streammux.Session
}

// Trunk returns a Trunk to a service that the group's leader offers with Trunked.
func (c *Cluster) Trunk(group int, service string) *Trunk {
	return &Trunk{turn: make(chan struct{}, 1), dial: func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, group, service) }}
}

// Open opens a stream.
func (t *Trunk) Open(ctx context.Context) (net.Conn, error) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-ctx.Done():
		return nil, errNoLeader
	}
	if t.session != nil {
		if stream, err := t.session.Open(); err == nil {
			return stream, nil
		}
	}
	nc, err := t.dial(ctx)
	if err != nil {
		return nil, err
	}
	t.session = streammux.New(nc)
	go t.session.Run(nil) // ends with nc, when the leader changes or this node stops
	return t.session.Open()
}

// Trunked returns a Handler that runs serve for each stream of a Trunk. serve takes over the stream.
func Trunked(serve func(net.Conn)) Handler {
	return func(_ context.Context, _ uint64, nc net.Conn) { streammux.New(nc).Run(serve) }
}
