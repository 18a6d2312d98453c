// Package linktest stands in for the leaders of partitions in tests.
package linktest

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Leaders runs the workers of all partitions in this process, over real links.
type Leaders struct {
	Serve func(context.Context, net.Conn)

	mu      sync.Mutex // guards workers
	workers []worker
}

type worker struct {
	conn   net.Conn
	retire context.CancelFunc
	done   chan struct{}
}

// Dial is a worklink.Dial.
func (l *Leaders) Dial(context.Context, auth.OrgID, int) (net.Conn, error) {
	near, far := Pipe()
	ctx, cancel := context.WithCancel(context.Background())
	w := worker{far, cancel, make(chan struct{})}
	go func() {
		defer close(w.done)
		l.Serve(ctx, far)
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.workers = append(l.workers, w)
	return near, nil
}

// Pipe is net.Pipe for a link that does not break when the test's machine stalls.
func Pipe() (net.Conn, net.Conn) {
	near, far := net.Pipe()
	return noDeadlines{near}, noDeadlines{far}
}

// A noDeadlines connection ignores the deadlines with which package rpc detects a silent peer.
type noDeadlines struct{ net.Conn }

func (noDeadlines) SetReadDeadline(time.Time) error  { return nil }
func (noDeadlines) SetWriteDeadline(time.Time) error { return nil }

// HandOver stops the workers gracefully, and returns how many were started since the last HandOver or Cut.
func (l *Leaders) HandOver() int { return l.end(func(w worker) { w.retire() }) }

// Cut is like HandOver, but stops the workers by closing their links.
func (l *Leaders) Cut() int { return l.end(func(w worker) { _ = w.conn.Close() }) }

func (l *Leaders) end(how func(worker)) int {
	l.mu.Lock()
	all := l.workers
	l.workers = nil
	l.mu.Unlock()
	for _, w := range all {
		how(w)
	}
	for _, w := range all {
		<-w.done
	}
	return len(all)
}

// Hosting returns a Leaders.Serve that runs a new worker on each link.
func Hosting(newWorker func() worklink.Worker) func(context.Context, net.Conn) {
	var host worklink.Host
	return func(ctx context.Context, nc net.Conn) { host.Serve(ctx, nc, newWorker()) }
}
