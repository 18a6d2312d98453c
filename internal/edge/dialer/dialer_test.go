package dialer

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The tests with a real agent and server are in test/e2e/edge.

// target is never dialled: only proxies on the loopback address are told its name.
const target = "mq.example:443"

// serve starts a proxy for one connection.
func serve(t *testing.T, scheme string, handle func(net.Conn)) *url.URL {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		handle(c)
	}()
	return &url.URL{Scheme: scheme, Host: ln.Addr().String()}
}

// A plant's own DNS often does not know outside names, so the proxy must resolve them.
func TestSOCKSGetsTheName(t *testing.T) {
	through := serve(t, "socks5", func(c net.Conn) {
		request := make([]byte, 7+len("mq.example"))
		_, _ = io.ReadFull(c, request[:3])
		_, _ = c.Write([]byte{5, 0})
		_, _ = io.ReadFull(c, request)
		_, _ = c.Write(append([]byte{5, 0, 0, 1, 0, 0, 0, 0, 0, 0}, request[5:len(request)-2]...))
	})
	c, err := dialThrough(t.Context(), through, target)
	require.OK(t, err)
	defer c.Close()
	if name, _ := io.ReadAll(c); string(name) != "mq.example" {
		t.Errorf("the proxy was asked for %q", name)
	}
}

func TestFailuresNameTheProxy(t *testing.T) {
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	withTLS, _ := url.Parse(untrusted.URL)
	silent, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	for _, c := range []struct {
		through *url.URL
		want    string
	}{
		{withTLS, "unknown authority"},
		{&url.URL{Scheme: "ftp", Host: "127.0.0.1:1"}, "must start with http://"},
		{serve(t, "http", func(c net.Conn) {
			_, _ = c.Write([]byte("SSH-2.0\r\n"))
			_, _ = io.Copy(io.Discard, c)
		}), "malformed"},
		{serve(t, "http", func(c net.Conn) {
			_, _ = c.Read(make([]byte, 1))
			giveUp()
			_, _ = io.Copy(io.Discard, c)
		}), "no tunnel to " + target},
	} {
		c.through.User = url.UserPassword("plant", "hunter2")
		_, err := dialThrough(silent, c.through, target)
		if err == nil {
			t.Fatalf("no error, want %q", c.want)
		}
		if text := err.Error(); !strings.HasPrefix(text, "the proxy "+c.through.Host) || !strings.Contains(text, c.want) || strings.Contains(text, "hunter2") {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
