package worklink

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

var errAborted = errors.New("control has aborted the worker")

// A Host runs workers for control, during one leadership of a message group. The zero Host is ready for use.
type Host struct {
	mu       sync.Mutex // guards the fields below, and hosted.session
	workers  map[*rpc.Conn]*hosted
	draining bool
}

// hosted is a Host's record of a worker.
type hosted struct {
	link     *rpc.Conn
	stop     context.CancelCauseFunc
	finished chan struct{}
	session  engine.SessionID // set by Supersede
}

// Serve takes over nc, and runs w until it is lost, control stops it, the Host is drained, or ctx or the link ends.
func (h *Host) Serve(ctx context.Context, nc net.Conn, w Worker) {
	working, stop := context.WithCancelCause(ctx)
	mux := new(Mux)
	w.Handle(mux)
	noticeStop.Handle(&mux.RPC, func(abort bool) {
		if abort {
			stop(errAborted)
		}
		stop(nil)
	})
	link := rpc.Open(nc, &mux.RPC)
	remove := h.add(&hosted{link: link, stop: stop, finished: make(chan struct{})})
	var watching sync.WaitGroup
	watching.Go(func() {
		<-link.Done()
		stop(nil)
	})

	lost, err := w.Start(working, Peer{Conn: link})
	_, _ = callStarted.Call(working, link, rpc.ErrorOf(err)) // it fails only if the work ends
	select {
	case <-lost:
		stop(nil)
	case <-working.Done(): // control stops a worker that has failed to start
	}

	finishing, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	w.Finish(finishing, errors.Is(context.Cause(working), errAborted))
	_ = link.Close() // it never fails
	remove()
	link.Wait()
	watching.Wait()
}

func (h *Host) add(w *hosted) (remove func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.draining {
		w.stop(nil) // so it cannot get its settings
	}
	if h.workers == nil {
		h.workers = map[*rpc.Conn]*hosted{}
	}
	h.workers[w.link] = w
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.workers, w.link)
		close(w.finished)
	}
}

// Supersede disconnects the earlier workers of a session, and waits until they have finished. Control has fenced them, but they
// may not have noticed. A worker that reclaims a lost session calls it in Start, or its predecessor could take the session back.
func (h *Host) Supersede(control Peer, session engine.SessionID) {
	h.mu.Lock()
	var earlier []*hosted
	for _, w := range h.workers {
		if w.session == session {
			earlier = append(earlier, w)
		}
	}
	h.workers[control.Conn].session = session
	h.mu.Unlock()
	for _, w := range earlier {
		_ = w.link.Close() // it never fails
		<-w.finished
	}
}

// Drain stops all workers, also later ones, and returns when they have finished or ctx ends. Call it while the engine still runs.
func (h *Host) Drain(ctx context.Context) {
	h.mu.Lock()
	h.draining = true
	all := slices.Collect(maps.Values(h.workers))
	h.mu.Unlock()
	for _, w := range all {
		w.stop(nil)
	}
	for _, w := range all {
		select {
		case <-w.finished:
		case <-ctx.Done():
		}
	}
}

// Disconnect breaks all links, so that no worker waits for control.
func (h *Host) Disconnect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for link := range h.workers {
		_ = link.Close() // it never fails
	}
}
