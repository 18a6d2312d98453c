//go:build linux

package netpoll

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// full writes to c until the system takes no more.
func full(t *testing.T, c *Conn) {
	t.Helper()
	c.Inline(true)
	defer c.Inline(false)
	piece := make([]byte, 32<<10)
	for i := 0; !c.Pending(); i++ {
		if _, err := c.Write(piece); err != nil || i > 10000 {
			t.Fatalf("write %d: %v", i, err)
		}
	}
}

// Who waits for a peer that reads nothing is let go by a deadline that is set
// meanwhile, and by Close.
func TestWriterIsLetGo(t *testing.T) {
	for name, tt := range map[string]struct {
		end  func(c *Conn) error
		want error
	}{
		"deadline": {func(c *Conn) error { return c.SetWriteDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded},
		"close":    {(*Conn).Close, net.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			p := open(t)
			c, _ := pair(t, p)
			start(t, c, nil)
			full(t, c)
			over := make(chan error, 1)
			go func() { over <- c.Drain() }()
			for c.waiter.Load() == nil {
				time.Sleep(time.Millisecond)
			}
			if err := tt.end(c); err != nil {
				t.Fatal(err)
			}
			select {
			case err := <-over:
				if !errors.Is(err, tt.want) {
					t.Errorf("got %v, want %v", err, tt.want)
				}
			case <-time.After(20 * time.Second):
				t.Error("it still waits")
			}
		})
	}
}

// Both addresses are known before Start and after it.
func TestAddresses(t *testing.T) {
	c, client := pair(t, open(t))
	for _, when := range []string{"before", "after"} {
		if got, want := c.LocalAddr().String(), client.RemoteAddr().String(); got != want {
			t.Errorf("%s: our address is %s, want %s", when, got, want)
		}
		if got, want := c.RemoteAddr().String(), client.LocalAddr().String(); got != want {
			t.Errorf("%s: the peer's address is %s, want %s", when, got, want)
		}
		if when == "before" {
			start(t, c, nil)
		}
	}
}

// A connection that is closed while it starts is closed: neither its handler nor its
// peer waits for more.
func TestClosedAtStart(t *testing.T) {
	p := open(t)
	for i := range 300 {
		c, client := pair(t, p)
		var wg sync.WaitGroup
		wg.Go(func() { c.Close() })
		h := &handler{c: c, over: make(chan error, 1)}
		err := c.Start(h) // it may find the connection closed
		wg.Wait()
		_ = client.SetReadDeadline(time.Now().Add(20 * time.Second))
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Fatalf("connection %d: its peer got %v", i, err)
		}
		if err != nil {
			continue
		}
		select {
		case err := <-h.over:
			if !errors.Is(err, net.ErrClosed) {
				t.Fatalf("connection %d ended with %v", i, err)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("connection %d: its handler was not told", i)
		}
	}
}

// A descriptor's number is another connection's as soon as it is closed. Whoever
// still reads or writes the old one must not reach the new one.
func TestDescriptorsAreNotMixedUp(t *testing.T) {
	p := open(t)
	var late sync.WaitGroup
	defer late.Wait()
	for i := range 1000 {
		c, client := pair(t, p)
		start(t, c, echo(c))
		if err := ask(client, fmt.Sprintf("this is client %d", i)); err != nil {
			t.Fatalf("client %d: %v", i, err)
		}
		begun := make(chan struct{})
		late.Go(func() {
			c.Inline(true)
			for n := 0; ; n++ {
				if _, err := c.Write([]byte("for nobody else")); err != nil {
					return
				}
				if n == 0 {
					close(begun)
				}
			}
		})
		<-begun
		c.Close()
	}
}

// As many workers are needed as are busy, and one if none is.
func TestLoad(t *testing.T) {
	var l load
	now := time.Unix(1000, 0)
	l.start(3, now)
	for i, tt := range []struct {
		waited time.Duration // of each span
		crew   int32
	}{
		{0, 2}, {0, 3}, {0, 3}, {span / 2, 3}, {span, 2}, {span / 2, 2}, {span, 1}, {span, 1}, {span / 2, 1}, {0, 2},
	} {
		l.note(now.Add(span/2), tt.waited/2) // too early to tell
		now = now.Add(span)
		l.note(now, tt.waited/2)
		if n := l.crew.Load(); n != tt.crew {
			t.Fatalf("span %d: %d workers, want %d", i, n, tt.crew)
		}
	}
}

// After its handler has ended, a connection can wait for the peer's last words. The wait ends with
// them, with the deadline, or with Close.
func TestWaitOnRead(t *testing.T) {
	for _, tt := range []struct {
		name   string
		within time.Duration
		then   func(c *Conn, client net.Conn)
		want   error
	}{
		{"data", time.Minute, func(_ *Conn, client net.Conn) { _, _ = client.Write([]byte("x")) }, nil},
		{"the peer closes", time.Minute, func(_ *Conn, client net.Conn) { client.Close() }, io.EOF},
		{"Close", time.Minute, func(c *Conn, _ net.Conn) { c.Close() }, net.ErrClosed},
		{"the deadline", 10 * time.Millisecond, nil, os.ErrDeadlineExceeded},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, client := pair(t, open(t))
			h := start(t, c, nil)
			c.SetReadDeadline(time.Unix(1, 0))
			c.Kick()
			<-h.over
			c.SetReadDeadline(time.Now().Add(tt.within))
			c.WaitOnRead()
			done := make(chan error, 1)
			go func() {
				_, err := c.Read(make([]byte, 1))
				done <- err
			}()
			if tt.then != nil {
				for c.waiter.Load() == nil && len(done) == 0 {
					runtime.Gosched()
				}
				tt.then(c, client)
			}
			if err := <-done; !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}
		})
	}
}

// After a few quick answers, TCP holds its acknowledgement back for the next one. The peer's second write then waits for it.
func TestQuickAckReleasesAPeerWithNagle(t *testing.T) {
	c, client := pair(t, open(t))
	got := make(chan int, 10)
	start(t, c, func(b []byte, _ *Worker) { got <- len(b) })
	raw, err := client.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		_, _ = client.Write([]byte("?"))
		<-got
		_, _ = c.Write([]byte("!"))
		if _, err := client.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	_, _ = client.Write([]byte("?"))
	<-got
	c.QuickAck()
	unacknowledged := func() (segments uint32) {
		_ = raw.Control(func(fd uintptr) { // the connection is open
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err != nil {
				t.Fatal(err)
			}
			segments = info.Unacked
		})
		return segments
	}
	for tries := 0; unacknowledged() > 0; tries++ { // TCP by itself would wait 40 ms
		if tries == 20 {
			t.Fatal("the peer still waits")
		}
		time.Sleep(time.Millisecond)
	}
}
