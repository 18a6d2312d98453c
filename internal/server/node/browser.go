package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
)

type connKey struct{}

// withConn lets a handler know the connection of its request.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, nc)
}

// connOf returns the connection that a request came over.
func connOf(r *http.Request) net.Conn {
	nc, _ := r.Context().Value(connKey{}).(net.Conn)
	return nc
}

const needsHTTP1 = "a WebSocket needs HTTP/1.1"

func (f *ownFront) serveBrowser(w http.ResponseWriter, r *http.Request) {
	nc, ok := connOf(r).(*tls.Conn)
	if !ok || r.ProtoMajor != 1 {
		http.Error(w, needsHTTP1, http.StatusHTTPVersionNotSupported)
		return
	}
	f.broker.ServeWebSocket(w, r, nc)
}

func (f *linkedFronts) serveBrowser(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 1 {
		http.Error(w, needsHTTP1, http.StatusHTTPVersionNotSupported)
		return
	}
	browser, _ := netip.ParseAddrPort(r.RemoteAddr)
	transport := &http.Transport{DialContext: f.dialer(browser), TLSClientConfig: f.n.tls.ownTLS("http/1.1"), TLSHandshakeTimeout: helloTime}
	defer transport.CloseIdleConnections()
	proxy := httputil.ReverseProxy{Transport: transport, ErrorLog: f.n.https.server.ErrorLog, Rewrite: func(p *httputil.ProxyRequest) {
		p.Out.URL = &url.URL{Scheme: "https", Host: "broker", Path: "/mqtt"}
		// The broker must not see the person's session.
		maps.DeleteFunc(p.Out.Header, func(name string, _ []string) bool {
			return name != "Connection" && name != "Upgrade" && !strings.HasPrefix(name, "Sec-Websocket-")
		})
	}}
	proxy.ModifyResponse = func(answer *http.Response) error { // nor put content on the console's origin
		if answer.Header.Del("Set-Cookie"); answer.StatusCode != http.StatusSwitchingProtocols {
			return fmt.Errorf("the broker answered %s", answer.Status)
		}
		return nil
	}
	proxy.ServeHTTP(w, r)
}
