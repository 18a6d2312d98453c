package streammux

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"
)

func connect(serve func(net.Conn)) (s *Session, stop func()) {
	a, b := net.Pipe()
	var ends sync.WaitGroup
	s = New(a)
	ends.Go(func() { s.Run(nil) })
	ends.Go(func() { New(b).Run(serve) })
	return s, func() { a.Close(); ends.Wait() }
}

func TestStreamIsAConn(t *testing.T) {
	nettest.TestConn(t, func() (c1, c2 net.Conn, stop func(), err error) {
		accepted, done := make(chan net.Conn), make(chan struct{})
		s, end := connect(func(nc net.Conn) { accepted <- nc; <-done })
		c1, err = s.Open()
		return c1, <-accepted, func() { close(done); end() }, err
	})
}

func TestStalledStreamDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stop := connect(func(nc net.Conn) { _, _ = io.Copy(nc, nc); nc.Close() })
		defer stop()
		stalled, _ := s.Open()
		_ = stalled.SetDeadline(time.Now().Add(time.Second))
		if n, err := stalled.Write(make([]byte, 10*window)); !errors.Is(err, os.ErrDeadlineExceeded) || n > 3*window {
			t.Errorf("%d bytes were buffered: %v", n, err)
		}
		var all sync.WaitGroup
		for range 20 {
			nc, _ := s.Open()
			sent := make([]byte, 3*window+1)
			_, _ = rand.Read(sent)
			all.Go(func() {
				_, _ = nc.Write(sent)
				_ = nc.(*stream).CloseWrite()
			})
			all.Go(func() {
				if got, err := io.ReadAll(nc); err != nil || !bytes.Equal(got, sent) {
					t.Errorf("%d of %d bytes came back: %v", len(got), len(sent), err)
				}
			})
		}
		all.Wait()
	})
}

func FuzzFrames(f *testing.F) {
	s := New(nil)
	s.sending = true // so that the frames stay
	nc, _ := s.Open()
	_, _ = nc.Write([]byte("data"))
	nc.Close()
	f.Add(s.pending)
	f.Fuzz(func(t *testing.T, frames []byte) {
		a, b := net.Pipe()
		go func() {
			_, _ = a.Write(frames)
			a.Close()
		}()
		New(b).Run(func(nc net.Conn) {
			if got, _ := io.ReadAll(nc); len(got) > len(frames) {
				t.Error("more data than was sent")
			}
		})
	})
}
