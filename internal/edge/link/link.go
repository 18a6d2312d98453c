// Package link is the control connection between an edge agent and the server.
//
// The agent dials a WebSocket with its certificate. Over it the server opens one yamux
// stream for each request. Readings do not pass here; they use MQTT.
package link

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/coder/websocket"
	"github.com/hashicorp/yamux"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// Path is where agents connect.
const Path = "/api/v1/edge/link"

const maxMessage = 2 << 20

// Dial opens a WebSocket that lives until it is closed or ctx ends.
func Dial(ctx context.Context, web *http.Client, address string, header http.Header) (net.Conn, error) {
	wait, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	ws, res, err := websocket.Dial(wait, address, &websocket.DialOptions{HTTPClient: web, HTTPHeader: header}) //nolint:bodyclose // Dial closes it
	if err == nil {
		return socket{websocket.NetConn(ctx, ws, websocket.MessageBinary), ws}, nil
	}
	var problem struct{ Detail string }
	if res != nil && res.Body != nil && json.NewDecoder(res.Body).Decode(&problem) == nil && problem.Detail != "" {
		err = errors.New(safetext.Printable(problem.Detail, 500))
	}
	return nil, err
}

// Accept is the server's side of Dial. If it fails, it has answered the request.
func Accept(w http.ResponseWriter, r *http.Request) (net.Conn, error) {
	ws, err := websocket.Accept(w, r, nil)
	if err != nil {
		return nil, err
	}
	return socket{websocket.NetConn(context.Background(), ws, websocket.MessageBinary), ws}, nil
}

// A socket closes without WebSocket's closing handshake, which a revoked peer could drag out.
type socket struct {
	net.Conn
	ws *websocket.Conn
}

func (s socket) Close() error {
	defer s.Conn.Close()
	return s.ws.CloseNow()
}

// Multiplex carries streams over c. One side opens all of them, and the other accepts them.
func Multiplex(c net.Conn, opens bool) *yamux.Session {
	config := yamux.DefaultConfig()
	config.LogOutput, config.ConnectionWriteTimeout, config.AcceptBacklog = io.Discard, time.Minute, 8
	start := yamux.Server
	if opens {
		start, config.AcceptBacklog = yamux.Client, 1 // all that a peer can make this side hold
	} else {
		config.KeepAliveInterval = 2 * time.Minute // the other side pings every 30 s, and a metered link pays for both
	}
	s, _ := start(c, config) // fails only for a wrong config
	return s
}

// Abort closes a stream in both directions. Close alone leaves a Read waiting for the peer.
func Abort(c net.Conn) {
	_ = c.SetDeadline(time.Unix(1, 0))
	c.Close()
}

// Write sends v as its length and its JSON.
func Write(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	}
	return err
}

// Read receives what Write sent, and reads nothing beyond it.
func Read(r io.Reader, v any) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > maxMessage {
		return fmt.Errorf("a message has %d bytes, and may have %d", size, maxMessage)
	}
	b, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil {
		return err
	}
	if bytes.Count(b, []byte(",")) > 50_000 { // an element of three bytes decodes to a hundred
		return errors.New("a message has too many values")
	}
	return json.Unmarshal(b, v)
}
