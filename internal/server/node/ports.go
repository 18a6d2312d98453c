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

// openPorts opens the HTTPS port and, for a standalone server, the MQTT port.
func (n *Node) openPorts(ctx context.Context) (err error) {
	c := n.config
	if n.placed == nil {
		if n.mqttListener, err = listenMQTT(ctx, c, n.ownBroker.TLS(), n.log); err != nil {
			return err
		}
	}
	names, err := n.ca.ClientNames()
	if err != nil {
		return err
	}
	https := n.tlsConfig(&n.httpsTickets, names, n.certificates.Protocols("h2", "http/1.1")...)
	https.VerifyConnection = n.verifyWebClient
	raw := n.httpsListener
	if raw == nil {
		if raw, err = httpsSocket(ctx, c, n.log); err != nil {
			return err
		}
	}
	if c.HTTPS.MQTT {
		n.shared = share(raw)
		raw, n.mqttToo = n.shared.https, n.shared.mqtt // a broker always does its own handshake
	}
	n.httpsListener = tls.NewListener(raw, https)
	return nil
}

// serveHTTPS starts the parts that take requests.
func (n *Node) serveHTTPS(part func(name string, run func() error)) {
	serve := func(ln net.Listener) error {
		if err := n.https.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	}
	part("https", func() error { return serve(n.httpsListener) })
	if n.placed != nil && n.placed.requests != nil {
		part("https from other nodes", func() error { return serve(n.placed.requests) })
	}
	if n.peer(config.RoleConsole) != nil {
		part("https from the console role", func() error { return serve(n.satellites.web) })
	}
}

// drain closes the ports, and waits for clients and then for requests. It calls clientsGone in between.
func (n *Node) drain(ctx context.Context, clientsGone func()) error {
	limit := drainTime
	if n.placed != nil {
		limit = placedDrainTime
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	err := n.broker.Shutdown(ctx)
	clientsGone()
	err = errors.Join(err, n.https.Shutdown(ctx))
	if err != nil && n.placed != nil {
		return n.https.Close() // the process goes on, so its exit will not cut them
	}
	return err
}

// MQTTPort returns the port of MQTT, WebSocket and HTTPS messaging.
func (n *Node) MQTTPort() int {
	if n.placed != nil {
		return n.placed.mqttPort()
	}
	return n.mqttListener.Addr().(*net.TCPAddr).Port
}

// HTTPSPort returns the port of the console and the API.
func (n *Node) HTTPSPort() int {
	if n.peer(config.RoleConsole) != nil {
		return int(n.satellites.httpsPort.Load())
	}
	return n.httpsListener.Addr().(*net.TCPAddr).Port
}

// maxConnections is how many clients may be connected: eight of ten files, so
// that enough is left for HTTPS and for what is kept.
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
