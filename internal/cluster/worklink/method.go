package worklink

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// ErrNoWorker is the error of a call to a partition whose worker has not started, or has stopped.
var ErrNoWorker = errs.E(errs.Unavailable, "the partition is changing its leader; try again")

// A Mux holds the handlers of a worker, or those of control for one worker. The zero Mux is empty.
type Mux struct {
	// RPC serves the link. Methods that are never called within a process may be added to it directly.
	RPC rpc.Mux

	funcs map[string]any // the handlers by name, with their own types
}

func (m *Mux) add(name string, fn any) {
	if m.funcs == nil {
		m.funcs = map[string]any{}
	}
	m.funcs[name] = fn
}

// Peer returns the Peer through which this process calls the handlers of m.
func (m *Mux) Peer() Peer { return Peer{local: m} }

// A Peer is control as a worker sees it, or the reverse. Calls to the zero Peer fail with ErrNoWorker.
type Peer struct {
	Conn  *rpc.Conn // the link; nil within a process
	local *Mux
}

// Remote reports whether calls cross a link.
func (p Peer) Remote() bool { return p.Conn != nil }

// A Method is an rpc.Method that can also be called within a process. There, the handler must exist.
// It runs on the caller's goroutine, and shares the memory of its argument and its result with the caller.
type Method[In, Out any] string

// Handle serves each call with fn.
func (m Method[In, Out]) Handle(mux *Mux, fn func(context.Context, In) (Out, error)) {
	rpc.Method[In, Out](m).Handle(&mux.RPC, fn)
	mux.add(string(m), fn)
}

// Call waits for the peer's result.
func (m Method[In, Out]) Call(ctx context.Context, p Peer, in In) (out Out, err error) {
	if p.Remote() {
		return rpc.Method[In, Out](m).Call(ctx, p.Conn, in)
	}
	if p.local == nil {
		return out, ErrNoWorker
	}
	fn := p.local.funcs[string(m)].(func(context.Context, In) (Out, error))
	return fn(ctx, in)
}

// A Signal is a call without an argument or an answer.
type Signal string

// Handle serves the signal with fn, which must not block.
func (s Signal) Handle(mux *Mux, fn func()) {
	rpc.Notice[struct{}](s).Handle(&mux.RPC, func(struct{}) { fn() })
	mux.add(string(s), fn)
}

// Send does not wait. The signal is lost if the peer is gone.
func (s Signal) Send(p Peer) {
	if p.Remote() {
		_ = rpc.Notice[struct{}](s).Send(p.Conn, struct{}{})
	} else if p.local != nil {
		p.local.funcs[string(s)].(func())()
	}
}
