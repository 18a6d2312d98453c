package streammux

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/netpoll"
)

// An echo is a polled stream that sends back what it gets.
type echo struct {
	pollable
	ended func()
}

func (e echo) Ready(w *netpoll.Worker) bool {
	for b := make([]byte, 5000); ; {
		n, err := e.Read(b)
		if errors.Is(err, netpoll.ErrAgain) {
			return true
		} else if err != nil {
			e.Close()
			e.ended()
			return false
		}
		e.Inline(true)
		_, _ = e.Write(b[:n]) // the other end compares
		e.Inline(false)
		if e.Pending() {
			w.Block()
			_ = e.Drain()
		}
	}
}

// Every buffer fills: the socket's, the session's and each stream's.
func TestPolledStreams(t *testing.T) {
	p, err := netpoll.Open()
	must(t, err)
	defer p.Close()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer ln.Close()
	near, err := net.Dial("tcp", ln.Addr().String())
	must(t, err)
	far, err := ln.Accept()
	must(t, err)
	must(t, errors.Join(near.(*net.TCPConn).SetWriteBuffer(64<<10), far.(*net.TCPConn).SetWriteBuffer(64<<10)))
	var ends, all sync.WaitGroup
	defer ends.Wait() // also for the idle and the stalled stream, which end with the connection
	s := New(p.Wrap(near))
	defer s.nc.Close()
	ends.Go(func() { s.Run(nil) })
	ends.Go(func() {
		New(p.Wrap(far)).Run(func(nc net.Conn) {
			ends.Add(1)
			e := echo{nc.(pollable), ends.Done}
			_ = e.Start(e)
		})
	})
	_, _ = s.Open()
	stalled, _ := s.Open()
	ends.Go(func() {
		if n, _ := stalled.Write(make([]byte, 10*window)); n > 3*window {
			t.Errorf("%d bytes were buffered", n)
		}
	})
	for range 50 {
		nc, _ := s.Open()
		sent := make([]byte, 3*window+1)
		_, _ = rand.Read(sent)
		all.Go(func() {
			_, _ = nc.Write(sent)
			_ = nc.(pollable).CloseWrite()
		})
		all.Go(func() {
			if got, err := io.ReadAll(nc); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("%d of %d bytes came back: %v", len(got), len(sent), err)
			}
		})
	}
	all.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
