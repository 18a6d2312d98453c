// Package worklink lets control run a worker on the leader of a partition. The worker lives no longer than
// its link, so it outlasts neither that leadership nor control's. Control starts another when the link has ended.
package worklink

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Timeout is how long a worker may take to start or to finish.
const Timeout = 15 * time.Second

const (
	started rpc.Method[rpc.Error, struct{}] = "worker.started"
	stop    rpc.Notice[bool]                = "worker.stop" // true: abort
)

var errAborted = errors.New("control has aborted the worker")

// Dial connects to a service of the node that leads a partition.
type Dial func(ctx context.Context, org auth.OrgID, partition int) (net.Conn, error)

// A Link is control's end.
type Link struct {
	*rpc.Conn
	watching sync.WaitGroup
}

// Start takes over nc, and returns once the worker at its other end runs. That may call the handlers of mux.
// When the link has ended, ended is called. The caller must call Stop even then.
func Start(ctx context.Context, nc net.Conn, mux *rpc.Mux, ended func()) (*Link, error) {
	result := make(chan error, 1)
	var once sync.Once
	started.Handle(mux, func(_ context.Context, e rpc.Error) (struct{}, error) {
		once.Do(func() { result <- e.Err() })
		return struct{}{}, nil
	})
	l := &Link{Conn: rpc.Open(nc, mux)}
	var err error
	select {
	case err = <-result:
	case <-l.Done():
		err = l.Err()
	case <-time.After(Timeout):
		err = errs.E(errs.Unavailable, "the leader of a partition does not answer")
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		l.Stop(false)
		return nil, err
	}
	l.watching.Go(func() {
		<-l.Done()
		ended()
	})
	return l, nil
}

// Stop lets the worker finish, and returns when no handler runs any more. It passes abort to the worker's Finish.
func (l *Link) Stop(abort bool) {
	_ = stop.Send(l.Conn, abort) // a broken link stops it too
	select {
	case <-l.Done():
	case <-time.After(Timeout):
	}
	_ = l.Close() // it never fails
	l.Wait()
	l.watching.Wait()
}

// A Worker is the leader's end.
type Worker interface {
	// Start begins the work, which lasts until ctx ends. The worker may end that itself, by calling end.
	Start(ctx context.Context, control *rpc.Conn, end func()) error
	// Finish waits for the work and saves what is left. It is also called after Start has failed.
	// The link is still open, unless its end is the reason.
	Finish(ctx context.Context, abort bool)
}

// Serve runs w until ctx or the link ends, or control stops it. Control may call the handlers of mux.
func Serve(ctx context.Context, nc net.Conn, mux *rpc.Mux, w Worker) {
	working, end := context.WithCancelCause(ctx)
	stop.Handle(mux, func(abort bool) {
		if abort {
			end(errAborted)
		}
		end(nil)
	})
	conn := rpc.Open(nc, mux)
	var watching sync.WaitGroup
	watching.Go(func() {
		<-conn.Done()
		end(nil)
	})
	err := w.Start(working, conn, func() { end(nil) })
	if working.Err() == nil {
		_, _ = started.Call(working, conn, rpc.ErrorOf(err)) // it fails only if the work ends
	}
	<-working.Done() // control stops a worker that has failed to start
	finishing, cancel := context.WithTimeout(context.WithoutCancel(ctx), Timeout)
	defer cancel()
	w.Finish(finishing, errors.Is(context.Cause(working), errAborted))
	_ = conn.Close() // it never fails
	conn.Wait()
	watching.Wait()
}
