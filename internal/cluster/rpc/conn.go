// Package rpc carries calls, notices and streams in both directions over one
// connection between KeepMQ processes.
//
// Values are CBOR maps keyed by field name, so a release may add fields and methods:
// unknown fields and notices are ignored, and an unknown method is an error. Both ends
// ping, and close a connection that falls silent.
//
// The package neither authenticates nor encrypts: give it mutual TLS.
package rpc

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	// pingEvery is the longest time for which an end writes nothing.
	pingEvery  = 400 * time.Millisecond
	maxSilence = 1500 * time.Millisecond
)

// ErrBroken is the cause of every error that results from a closed connection. The
// peer may or may not have carried out a call that fails with it.
var ErrBroken = errors.New("link closed")

// Dial connects to a peer with mutual TLS.
type Dial = func(context.Context) (net.Conn, error)

// A Conn is one end of a connection. It is safe for concurrent use.
type Conn struct {
	nc     net.Conn
	mux    *Mux
	ctx    context.Context // ends with the connection
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	out    outbox

	mu      sync.Mutex // guards the fields below
	lastID  uint64
	calling map[uint64]*outgoing
	serving map[uint64]*incoming
	closing bool // Shutdown has begun
}

// Open takes over nc and serves the handlers of m, which may be nil.
func Open(nc net.Conn, m *Mux) *Conn {
	if m == nil {
		m = new(Mux)
	}
	c := &Conn{nc: nc, mux: m, calling: map[uint64]*outgoing{}, serving: map[uint64]*incoming{}}
	c.out.ready = make(chan struct{}, 1)
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.wg.Go(func() { c.fail(c.read()) })
	c.wg.Go(func() { c.fail(c.write()) })
	c.wg.Go(func() {
		<-c.Done()
		_ = nc.Close() // TLS may block here, so Close does not do it itself
	})
	return c
}

// Close ends the connection, discards unsent frames and cancels running handlers. It
// does not block, so handlers may call it.
func (c *Conn) Close() error {
	c.fail(net.ErrClosed)
	return nil
}

// Wait returns once the connection has ended and all its handlers have returned.
func (c *Conn) Wait() { c.wg.Wait() }

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.ctx.Done() }

// Err returns nil while the connection is open, and an errs.Unavailable afterwards.
func (c *Conn) Err() error { return context.Cause(c.ctx) }

func (c *Conn) fail(err error) {
	c.cancel(errs.Wrap(errs.Unavailable, &cause{text: err.Error(), is: []error{ErrBroken}}, "the connection to another server node was lost; try again"))
}

// timeoutReader is a reader that fails if no bytes arrive for maxSilence.
type timeoutReader struct{ nc net.Conn }

func (r timeoutReader) Read(p []byte) (int, error) {
	if err := r.nc.SetReadDeadline(time.Now().Add(maxSilence)); err != nil {
		return 0, err
	}
	return r.nc.Read(p)
}

func (c *Conn) read() error {
	r := bufio.NewReaderSize(timeoutReader{c.nc}, 32<<10)
	limit := cmp.Or(c.mux.MaxBody, maxBody)
	for c.ctx.Err() == nil {
		f, err := readFrame(r, limit)
		if err == nil {
			err = c.dispatch(f)
		}
		if err != nil {
			return err
		}
	}
	return net.ErrClosed
}

func (c *Conn) dispatch(f frame) error {
	switch f.kind {
	case kindNotice:
		if handle := c.mux.notices[f.name]; handle != nil {
			return errs.While(f.name, handle(f.body))
		}
	case kindCall:
		return c.serve(f)
	case kindCancel, kindCredit:
		return c.applyControlFrame(f)
	case kindItem, kindResult, kindError:
		return c.receive(f)
	}
	return nil
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
