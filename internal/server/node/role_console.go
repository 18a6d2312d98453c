package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/httpproxy"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/web/console"
)

// openConsole opens the public HTTPS port. This process terminates TLS, parses HTTP and
// serves the assets. Requests that need the store go to identity.
func (r *Role) openConsole(ctx context.Context) error {
	explain := func(error) string { return "the server's identity role cannot be reached; try again" }
	proxy := httpproxy.Proxy(r.identity.Dialer(linkWeb), 2*maxHTTPS(), explain, r.log)
	handler, err := console.Assets(limitRequests(newPlaces(2*maxHTTPS()), r.whileLinked(proxy)))
	if err != nil {
		return err
	}
	ln, err := httpsSocket(ctx, r.config, r.log)
	if err != nil {
		return err
	}
	r.onClose(ln.Close)
	r.status.Port = ln.Addr().(*net.TCPAddr).Port
	port, server, settings := share(ln), newWebServer(handler, r.log), r.consoleTLS()
	port.divert = func(h *tls.ClientHelloInfo) bool {
		return r.config.HTTPS.MQTT && forMQTT(h) || r.config.TLS.ACME.Directory != "" && slices.Equal(h.SupportedProtos, []string{"acme-tls/1"})
	}
	r.serve = func(ctx context.Context) error {
		var parts sync.WaitGroup
		defer parts.Wait()
		parts.Go(func() { port.run(ctx) })
		parts.Go(func() { r.passRaw(ctx, port.mqtt) })
		parts.Go(func() { _ = server.Serve(tls.NewListener(port.https, settings)) }) // ends only when closed
		<-ctx.Done()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if server.Shutdown(drain) != nil { // event streams do not end by themselves
			return server.Close()
		}
		return nil
	}
	return nil
}

// consoleTLS returns a configuration that follows the settings that identity sends. Identity checks
// client certificates on each request.
func (r *Role) consoleTLS() *tls.Config {
	var current atomic.Pointer[tls.Config]
	certificates, keys := new(servercert.Copy), new(tickets)
	configureWeb.Handle(&r.calls, func(_ context.Context, s webSettings) (struct{}, error) {
		current.Store(relayedWebTLS(keys, certificates, s.ClientNames))
		return struct{}{}, certificates.Import(s.Certificates)
	})
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Load(), nil }}
}

// relayedWebTLS is for an HTTPS port whose requests go to another process. It asks for a
// certificate from the authorities in clientNames, and does not check it.
func relayedWebTLS(keys *tickets, certificates *servercert.Copy, clientNames [][]byte) *tls.Config {
	c := serverTLS(keys, certificates.Get, nil)
	c.ClientCAs, c.NextProtos = x509.NewCertPool(), []string{"h2", "http/1.1"}
	for _, name := range clientNames {
		c.ClientCAs.AddCert(&x509.Certificate{Raw: name, RawSubject: name})
	}
	return c
}

// whileLinked cancels requests when identity stops responding.
func (r *Role) whileLinked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		ctx, cancel := context.WithCancel(request.Context())
		defer cancel()
		if conn := r.watcher.Load(); conn != nil {
			go func() {
				select {
				case <-conn.Done():
					cancel()
				case <-ctx.Done():
				}
			}()
		}
		next.ServeHTTP(w, request.WithContext(ctx))
	})
}

// passRaw passes the connections of ln to identity, still encrypted, until ctx ends.
func (r *Role) passRaw(ctx context.Context, ln net.Listener) {
	dial := r.identity.Dialer(linkRaw)
	rpc.Accept(ctx, ln, func(nc net.Conn) {
		if onward, err := dial(ctx); err == nil {
			defer context.AfterFunc(ctx, func() { nc.Close(); onward.Close() })()
			httpproxy.Pass(nc, onward)
		}
	})
}
