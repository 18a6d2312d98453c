package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/server/tracing"
)

// openSpans builds what tells a collector of OpenTelemetry how long things took, if one
// is configured.
func (n *Node) openSpans(ctx context.Context) error {
	c := n.config.Traces
	if c.Endpoint == "" {
		return nil
	}
	roots, err := authorities("traces.ca", c.CA)
	if err != nil {
		return err
	}
	var headers secret.String
	if c.HeadersFile != "" {
		if headers, err = readSecret("traces.headers_file", c.HeadersFile); err != nil {
			return err
		}
	}
	n.spans, err = tracing.Open(ctx, tracing.Config{Endpoint: c.Endpoint, TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, Headers: headers,
		Ratio: c.Ratio, Version: n.version, Log: n.log})
	if err != nil {
		return fmt.Errorf("traces: %w", err)
	}
	n.onClose(n.closeSpans)
	return nil
}

// closeSpans sends what is left.
func (n *Node) closeSpans() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := n.spans.Close(ctx); err != nil {
		n.log.Warn("the last spans are lost", "err", err)
	}
	return nil
}

// recordConnectSpan records how long a CONNECT took.
func (n *Node) recordConnectSpan(d broker.Disconnect, began time.Time) {
	c := tracing.Connect{Began: began, Version: d.Protocol.String(), Over: "tls", Code: byte(d.Code), CodeName: d.Code.String()}
	if d.WebSocket {
		c.Over = "websocket"
	}
	if d.Who != (auth.Principal{}) {
		c.Kind = d.Who.Kind.String()
	}
	n.spans.Connect(c)
}
