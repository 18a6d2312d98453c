package broker

import (
	"crypto/sha1" //nolint:gosec // RFC 6455 prescribes it, and it protects nothing
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// subprotocols are the names of MQTT over WebSocket, the preferred one first.
var subprotocols = []string{"mqtt", "mqttv3.1"}

// subprotocolOf returns the MQTT subprotocol that the client offers, in the client's spelling, or "".
func subprotocolOf(r *http.Request) string {
	for _, name := range subprotocols {
		if offered := headerToken(r, "Sec-WebSocket-Protocol", name); offered != "" {
			return offered
		}
	}
	return ""
}

// headerToken returns the element of a comma-separated header that equals token,
// ignoring case, or "".
func headerToken(r *http.Request, header, token string) string {
	for _, line := range r.Header.Values(header) {
		for element := range strings.SplitSeq(line, ",") {
			element = strings.TrimSpace(element)
			if strings.EqualFold(element, token) {
				return element
			}
		}
	}
	return ""
}

// checkUpgrade checks a client's opening handshake (RFC 6455 section 4.2.1). With an error
// it returns the status to refuse with, and has set the headers that go with it.
func checkUpgrade(answer http.Header, r *http.Request) (status int, err error) {
	switch {
	case !r.ProtoAtLeast(1, 1):
		return http.StatusUpgradeRequired, errors.New("a WebSocket needs HTTP/1.1")
	case headerToken(r, "Connection", "Upgrade") == "", headerToken(r, "Upgrade", "websocket") == "":
		answer.Set("Connection", "Upgrade")
		answer.Set("Upgrade", "websocket")
		return http.StatusUpgradeRequired, errors.New("a WebSocket needs the headers Connection: Upgrade and Upgrade: websocket")
	case r.Method != http.MethodGet:
		answer.Set("Allow", http.MethodGet)
		return http.StatusMethodNotAllowed, errors.New("a WebSocket is opened with GET")
	case r.Header.Get("Sec-WebSocket-Version") != "13":
		answer.Set("Sec-WebSocket-Version", "13")
		return http.StatusBadRequest, errors.New("the WebSocket version must be 13")
	case !hasWebSocketKey(r):
		return http.StatusBadRequest, errors.New("there must be one Sec-WebSocket-Key, of 16 bytes in base64")
	}
	return 0, nil
}

func hasWebSocketKey(r *http.Request) bool {
	keys := r.Header.Values("Sec-WebSocket-Key")
	if len(keys) != 1 {
		return false
	}
	key, err := base64.StdEncoding.DecodeString(keys[0])
	return err == nil && len(key) == 16
}

// isSameOrigin reports whether a request comes from a page of the host that it goes to,
// or from no page at all.
func isSameOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, r.Host)
}

// switchProtocols answers a valid handshake (section 4.2.2) and takes p away from the
// HTTP server, whose buffers it does not keep. It agrees to no extension.
func switchProtocols(w http.ResponseWriter, r *http.Request, p *peer, subprotocol string) error {
	const guid = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + guid)) //nolint:gosec // see the imports
	h := w.Header()
	h.Set("Connection", "Upgrade")
	h.Set("Upgrade", "websocket")
	h.Set("Sec-WebSocket-Accept", base64.StdEncoding.EncodeToString(accept[:]))
	h.Set("Sec-WebSocket-Protocol", subprotocol)
	w.WriteHeader(http.StatusSwitchingProtocols)
	_, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("take the connection over: %w", err)
	}
	// A client may have sent its first frames without waiting for the answer.
	early, _ := buffered.Peek(buffered.Reader.Buffered()) // they are there: it cannot fail
	p.front = slices.Concat(early, p.front)
	return nil
}
