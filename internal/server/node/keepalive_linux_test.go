package node

import (
	"crypto/tls"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Every connection that is accepted is watched, so that a client that is gone
// without a word does not stay for ever.
func TestAcceptedIsWatched(t *testing.T) {
	ln, err := listen(t.Context(), "test", "127.0.0.1:0", &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, nil }}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	nc, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	raw, err := nc.(*tls.Conn).NetConn().(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Control(func(fd uintptr) {
		for _, o := range []struct {
			name                string
			level, option, want int
		}{
			{"watched", unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
			{"seconds of silence", unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 60},
			{"seconds between probes", unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 15},
			{"probes", unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 4},
			{"no delay", unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
		} {
			if got, err := unix.GetsockoptInt(int(fd), o.level, o.option); err != nil || got != o.want {
				t.Errorf("%s: %d, %v; want %d", o.name, got, err, o.want)
			}
		}
	})
	if err != nil {
		t.Error(err)
	}
}
