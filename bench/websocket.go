package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/coder/websocket"
)

// upgrade opens a WebSocket on a TLS connection. Each write is one binary message.
// The caller still uses nc to set deadlines and to close the connection.
func upgrade(ctx context.Context, nc *tls.Conn) (io.ReadWriter, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	transport := &http.Transport{
		DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return nc, nil },
	}
	ws, _, err := websocket.Dial(ctx, "wss://localhost/mqtt", &websocket.DialOptions{ //nolint:bodyclose // the library closes it
		HTTPClient:   &http.Client{Transport: transport},
		Subprotocols: []string{"mqtt"},
	})
	if err != nil {
		return nil, fmt.Errorf("open a WebSocket: %w", err)
	}
	return websocket.NetConn(context.Background(), ws, websocket.MessageBinary), nil
}

// overWebSocket returns p with its clients on WebSocket, or nil if it cannot serve them.
func overWebSocket(p Peer) Peer {
	switch p := p.(type) {
	case keepmq:
		p.webSocket = true
		return p
	case cluster:
		p.webSocket = true
		return p
	case mosquitto:
		p.webSocket = true
		return p
	case module:
		p.webSocket = true
		return p
	}
	return nil
}
