package rpc

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

var errClientClosed = errs.E(errs.Unavailable, "the link to another server process is closed")

// A Client keeps one connection to a peer. It dials when it is first used, and again after the
// connection has ended. It is safe for concurrent use.
type Client struct {
	dial Dial
	mux  *Mux

	turn   chan struct{} // a lock that guards the fields below; held while dialling
	conn   *Conn
	failed error     // of the last dial
	retry  time.Time // until then, failed is returned without a new dial
	closed bool
}

// NewClient returns a Client whose connections serve the handlers of m, which may be nil.
func NewClient(dial Dial, m *Mux) *Client {
	return &Client{dial: dial, mux: m, turn: make(chan struct{}, 1)}
}

// Conn returns the open connection, or dials one.
func (c *Client) Conn(ctx context.Context) (*Conn, error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch {
	case c.closed:
		return nil, errClientClosed
	case c.conn != nil && c.conn.Err() == nil:
		return c.conn, nil
	case time.Now().Before(c.retry):
		return nil, c.failed
	}
	began := time.Now()
	nc, err := c.dial(ctx)
	if err != nil {
		// Callers must not each wait for a timeout, one after the other. A cancelled dial says nothing about the peer.
		if !errors.Is(ctx.Err(), context.Canceled) {
			c.failed, c.retry = err, time.Now().Add(time.Since(began))
		}
		return nil, err
	}
	c.conn = Open(nc, c.mux)
	return c.conn, nil
}

// Close ends the connection for good, and waits for its handlers.
func (c *Client) Close() error {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	c.closed = true
	if c.conn == nil {
		return nil
	}
	err := c.conn.Close()
	c.conn.Wait()
	return err
}
