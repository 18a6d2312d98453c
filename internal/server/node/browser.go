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

// browserMQTT has the broker serve a browser that speaks MQTT at the console's address.
func (n *Node) browserMQTT(w http.ResponseWriter, r *http.Request) {
	nc, ok := r.Context().Value(connKey{}).(*tls.Conn)
	if !ok && n.fronts == nil || r.ProtoMajor != 1 {
		http.Error(w, "a WebSocket needs HTTP/1.1", http.StatusHTTPVersionNotSupported)
		return
	}
	if n.fronts == nil {
		n.ownBroker.ServeWebSocket(w, r, nc)
		return
	}
	browser, _ := netip.ParseAddrPort(r.RemoteAddr)
	transport := &http.Transport{DialContext: n.dialFront(browser), TLSClientConfig: n.ownTLS("http/1.1"), TLSHandshakeTimeout: helloTime}
	defer transport.CloseIdleConnections()
	proxy := httputil.ReverseProxy{Transport: transport, ErrorLog: n.https.ErrorLog, Rewrite: func(p *httputil.ProxyRequest) {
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
