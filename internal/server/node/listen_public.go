package node

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"

	"github.com/keepmq/keepmq/internal/base/proxyproto"
	"github.com/keepmq/keepmq/internal/server/config"
)

// listenMQTT opens the MQTT port. The broker limits its connections, and reports untrusted PROXY headers.
func listenMQTT(ctx context.Context, c config.Config, conf *tls.Config, log *slog.Logger) (net.Listener, error) {
	ln, err := publicSocket(ctx, "mqtt.listen", c.MQTT.Listen, c.Proxy, log)
	if err != nil {
		return nil, err
	}
	return tls.NewListener(ln, conf), nil
}

// httpsSocket opens the HTTPS port, on which the caller must speak TLS.
func httpsSocket(ctx context.Context, c config.Config, log *slog.Logger) (net.Listener, error) {
	ln, err := publicSocket(ctx, "https.listen", c.HTTPS.Listen, c.Proxy, log)
	if err != nil {
		return nil, err
	}
	return bound(proxyproto.ReportUntrusted(ln, log), maxHTTPS()), nil
}

// publicSocket opens a socket whose connections have their client's address, also behind a trusted load balancer.
// Limits per address must wrap the returned listener.
func publicSocket(ctx context.Context, key, address string, proxy config.Proxy, log *slog.Logger) (net.Listener, error) {
	ln, err := socket(ctx, key, address, 0)
	if err != nil {
		return nil, err
	}
	return proxyproto.Listen(ln, proxyproto.Config{Trusted: proxy.Ranges(), MaxPending: maxPendingHeaders(), Log: log.With("port", key)}), nil
}

// maxPendingHeaders is how many connections of one port may wait for their PROXY header.
// They use the tenth of the file descriptors that MQTT and HTTPS leave free.
func maxPendingHeaders() int { return min(max(files()/40, 16), 16384) }
