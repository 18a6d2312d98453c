package node

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/server/config"
)

// listenHTTPS opens the HTTPS port, unless httpsListener is set to another source of connections.
func (n *Node) listenHTTPS(ctx context.Context) error {
	c := n.config
	names, err := n.ca.ClientNames()
	if err != nil {
		return err
	}
	https := n.tls.forPort(&n.tls.httpsTickets, names, n.tls.certificates.Protocols("h2", "http/1.1")...)
	https.GetCertificate = n.tls.webCertificate
	https.VerifyConnection = n.tls.verifyWebClient
	raw := n.httpsListener
	if raw == nil {
		if raw, err = httpsSocket(ctx, c, n.log); err != nil {
			return err
		}
	}
	if c.HTTPS.MQTT {
		n.shared = share(raw)
		raw = n.shared.https // a broker always does its own handshake
	}
	n.httpsListener = tls.NewListener(raw, https)
	n.onClose(n.httpsListener.Close)
	return nil
}

// serveHTTPS adds a task that serves the requests of ln.
func (n *Node) serveHTTPS(name string, ln net.Listener) {
	n.addTask(name, func(context.Context) error { return n.https.Serve(ln) })
}

// drain closes the ports, and waits up to limit for clients and then for requests. It calls clientsGone in between.
func (n *Node) drain(ctx context.Context, limit time.Duration, clientsGone func()) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	err := n.broker.Shutdown(ctx)
	clientsGone()
	return errors.Join(err, n.https.Shutdown(ctx))
}

// MQTTPort returns the port of MQTT, WebSocket and HTTPS messaging.
func (n *Node) MQTTPort() int { return n.front.addr().Port }

// HTTPSPort returns the port of the console and the API.
func (n *Node) HTTPSPort() int { return n.httpsListener.Addr().(*net.TCPAddr).Port }

// maxConnections is how many clients may be connected. The default is 80% of the file descriptors,
// so that enough are left for HTTPS and for the stores.
func maxConnections(c config.Config) int {
	if c.MQTT.MaxConnections > 0 {
		return c.MQTT.MaxConnections
	}
	return max(files()*8/10, 64)
}

// maxHTTPS is how many connections the console and the API may have.
func maxHTTPS() int {
	affordable := min(int64(files()/10), memoryLimit()/memoryPerConnection)
	return max(int(affordable), 32)
}

// files returns how many files the process may open.
func files() int {
	limit, err := system.Limit(system.OpenFiles)
	if err != nil {
		return 1024
	}
	return int(min(limit, 1<<30))
}

func httpsServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       30 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ConnContext:       withConn,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		// The defaults would buffer 2 MiB for each connection, before any handler has admitted a request.
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize:              16 << 10,
			MaxReceiveBufferPerConnection: inflight.ReceiveWindow,
			MaxReceiveBufferPerStream:     inflight.ReceiveWindow,
		},
	}
}
