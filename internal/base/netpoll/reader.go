package netpoll

import "sync/atomic"

// States of a Reader.
const (
	idle    = iota
	running // a goroutine is reading the connection
	again   // as running, and that goroutine must check for data again
	ended
)

// A Reader calls the Handler of one connection, from one goroutine at a time.
type Reader struct {
	p       *Poller
	handler Handler
	state   atomic.Int32
	polled  atomic.Bool // Read does not wait
}

// Polled reports whether a Handler reads the connection.
func (r *Reader) Polled() bool { return r.polled.Load() }

// Later schedules t to run soon, like Poller.Later.
func (r *Reader) Later(t Task) { r.p.Later(t) }

// Kick causes a call of Ready, whether or not there is something to read.
func (r *Reader) Kick() {
	if r.polled.Load() && r.claim() {
		go r.serve(&r.p.apart) // the handler waits for it before it calls the connection gone
	}
}

// claim reports whether the caller must serve r. If not, the goroutine that is
// serving r will check for data again.
func (r *Reader) claim() bool {
	for {
		switch s := r.state.Load(); s {
		case idle:
			if r.state.CompareAndSwap(idle, running) {
				return true
			}
		case running:
			if r.state.CompareAndSwap(running, again) {
				return false
			}
		default:
			return false
		}
	}
}

// run serves r unless another goroutine is serving it.
func (r *Reader) run(w *Worker) {
	if r.claim() {
		r.serve(w)
	}
}

func (r *Reader) serve(w *Worker) {
	for {
		r.state.Store(running)
		if !r.handler.Ready(w) {
			r.state.Store(ended)
			return
		}
		if r.state.CompareAndSwap(running, idle) {
			return
		}
	}
}
