package node

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"
)

// For whom a client has come follows from how it begins, of which nothing is lost.
func TestSharedPort(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := share(inner)
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		defer close(over)
		p.run(ctx)
	}()
	for name, c := range map[string]struct {
		server string
		protos []string
		plain  string // what is sent instead of TLS
		mqtt   bool
	}{
		"a device without a server name": {mqtt: true},
		"a device with one":              {server: "abc123.messaging.example.com", mqtt: true},
		"who says so":                    {server: "example.com", protos: []string{"mqtt"}, mqtt: true},
		"a browser's WebSocket":          {server: "abc123.messaging.example.com", protos: []string{"http/1.1"}, mqtt: true},
		"a browser":                      {server: "example.com", protos: []string{"h2", "http/1.1"}},
		"a browser at an address":        {protos: []string{"h2", "http/1.1"}},
		"an SDK's API":                   {server: "abc123.example.com"},
		"an authority that proves names": {server: "abc123.messaging.example.com", protos: []string{"acme-tls/1"}},
		"who speaks no TLS":              {plain: "GET / HTTP/1.1\r\n\r\n"},
	} {
		nc, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			if c.plain != "" {
				_, _ = nc.Write([]byte(c.plain))
				return
			}
			conf := &tls.Config{ServerName: c.server, NextProtos: c.protos, MinVersion: tls.VersionTLS12}
			if c.server == "" {
				conf.ServerName = "127.0.0.1" // which is not sent
			}
			_ = tls.Client(nc, conf).Handshake() // it ends with the connection
		}()
		to := p.https
		if c.mqtt {
			to = p.mqtt
		}
		got, err := to.Accept() // the other half would have it for ever
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c.plain != "" {
			b := make([]byte, len(c.plain))
			if _, err := got.Read(b); err != nil || !strings.HasPrefix(c.plain, string(b[:3])) {
				t.Errorf("%s: read %q, %v", name, b, err)
			}
		} else if hello, _ := readHello(got); hello == nil || hello.ServerName != c.server {
			t.Errorf("%s: it cannot be read again: %+v", name, hello)
		}
		got.Close()
		nc.Close()
		<-sent
	}
	silent, err := net.Dial("tcp", inner.Addr().String()) // says nothing, and holds up no end
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	cancel()
	for _, h := range []*half{p.mqtt, p.https} {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
		if _, err := h.Accept(); err == nil {
			t.Error("a closed half accepts")
		}
	}
	<-over
}
