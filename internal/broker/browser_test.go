package broker

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// The handshakes are recorded ones, with only their first cipher suites.
func TestWhoIsAskedForCertificate(t *testing.T) {
	http1, http2 := []string{"http/1.1"}, []string{"h2", "http/1.1"}
	chromium := []uint16{0xaaaa, 0xfe0d, 16, 51, 11, 45, 5, 0xff01, 23, 27, 10, 43, 18, 13, 35, 0, 0xbaba}
	apple := []uint16{0xdada, 0, 23, 0xff01, 10, 11, 16, 5, 13, 18, 51, 45, 43, 27, 0xcaca, 21}
	config := harden(&tls.Config{})
	for _, tt := range []struct {
		client             string
		protocols          []string
		suites, extensions []uint16
		asked              bool
	}{
		{"Chromium 156, WebSocket", http1, []uint16{0x1a1a, 0x1301}, chromium, false},
		{"Chromium 156, HTTPS", http2, []uint16{0x0a0a, 0x1301}, chromium, true},
		{"Safari 15, if it offered only HTTP/1.1", http1, []uint16{0xbaba, 0x1301}, apple, true},
		{"curl 7.88", http1, []uint16{0x1302, 0x1303}, []uint16{0, 11, 10, 16, 22, 23, 49, 13, 43, 45, 51, 21}, true},
		{"Node.js 20", http1, []uint16{0x1302, 0x1303}, []uint16{0, 11, 10, 35, 16, 22, 23, 13, 43, 45, 51}, true},
		{"Python 3.11", nil, []uint16{0x1302, 0x1303}, []uint16{0, 11, 10, 35, 22, 23, 13, 43, 45, 51, 21}, true},
		{"Java 17", nil, []uint16{0x1302, 0x1301}, []uint16{0, 5, 10, 11, 17, 23, 35, 13, 43, 45, 50, 51}, true},
	} {
		c, err := config.GetConfigForClient(&tls.ClientHelloInfo{SupportedProtos: tt.protocols, CipherSuites: tt.suites, Extensions: tt.extensions})
		require.OK(t, err)
		asked := c.ClientAuth == tls.RequestClientCert
		if asked != tt.asked || c.SessionTicketsDisabled == asked || c.MinVersion != tls.VersionTLS12 {
			t.Errorf("%s: %v, no tickets: %v, from version %x", tt.client, c.ClientAuth, c.SessionTicketsDisabled, c.MinVersion)
		}
	}
}

func TestDeviceCertificateOverWebSocketAndHTTPS(t *testing.T) {
	w := start(t, nil)
	for _, protocols := range [][]string{nil, {"http/1.1"}, {"h2", "http/1.1"}} {
		config := w.tlsConfig()
		config.NextProtos = protocols
		config.Certificates = []tls.Certificate{w.pki.issue(string(testOrg)+"/u", time.Hour)}
		device := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}

		ws, _, err := websocket.Dial(t.Context(), "wss://"+w.addr+"/mqtt", &websocket.DialOptions{HTTPClient: device, Subprotocols: []string{"mqtt"}})
		require.OK(t, err)
		c := newClient(t, websocket.NetConn(t.Context(), ws, websocket.MessageBinary), mqtt.V5)
		c.send(&mqtt.Connect{Version: mqtt.V5, ClientID: "device", CleanStart: true})
		if code := expect[*mqtt.Connack](c).Code; code != mqtt.Success {
			t.Errorf("WebSocket with %q: %v", protocols, code)
		}
		ws.CloseNow()

		req, err := http.NewRequest(http.MethodPost, "https://"+w.addr+"/api/v0002/device/types/t/devices/x/events/e", strings.NewReader("1"))
		require.OK(t, err)
		req.Host = string(testOrg) + ".messaging.localhost"
		req.Header.Set("Content-Type", "text/plain")
		res, err := device.Do(req)
		require.OK(t, err)
		res.Body.Close()
		if res.StatusCode != http.StatusOK {
			t.Errorf("HTTPS with %q: %s", protocols, res.Status)
		}
	}
}
