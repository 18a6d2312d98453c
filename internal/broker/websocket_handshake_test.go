package broker

import (
	"bufio"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestWebSocketHandshake(t *testing.T) {
	const key = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	w := start(t, nil)
	adding := func(header string) [2]string { return [2]string{key, key + header + "\r\n"} }
	for _, tt := range []struct {
		name        string
		replace     [2]string // in upgradeRequest
		certificate bool
		status      int
		subprotocol string
	}{
		{"as it is", [2]string{}, false, 101, "mqtt"},
		{"with compression on offer", adding("Sec-WebSocket-Extensions: permessage-deflate"), false, 101, "mqtt"},
		{"with a browser's long headers", adding("Cookie: " + strings.Repeat("x", 6000)), false, 101, "mqtt"},
		{"the old subprotocol", [2]string{": mqtt", ": mqttv3.1"}, false, 101, "mqttv3.1"},
		{"both subprotocols", [2]string{": mqtt", ": mqttv3.1, mqtt"}, false, 101, "mqtt"},
		{"a subprotocol in capitals", [2]string{": mqtt", ": MQTT"}, false, 101, "MQTT"},
		{"HTTP/1.0", [2]string{"HTTP/1.1", "HTTP/1.0"}, false, 426, ""},
		{"no Upgrade in Connection", [2]string{", Upgrade", ""}, false, 426, ""},
		{"POST", [2]string{"GET", "POST"}, false, 405, ""},
		{"another version", [2]string{": 13", ": 8"}, false, 400, ""},
		{"no key", [2]string{key, ""}, false, 400, ""},
		{"two keys", [2]string{key, key + key}, false, 400, ""},
		{"a short key", [2]string{"ZQ==", ""}, false, 400, ""},
		{"another origin", adding("Origin: https://elsewhere.example"), false, 101, "mqtt"},
		{"a certificate and no origin", [2]string{}, true, 101, "mqtt"},
		{"a certificate and our origin", adding("Origin: https://LocalHost"), true, 101, "mqtt"},
		{"a certificate and another origin", adding("Origin: https://elsewhere.example"), true, 403, ""},
		{"a certificate and another port", adding("Origin: https://localhost:1"), true, 403, ""},
		{"a certificate and an opaque origin", adding("Origin: null"), true, 403, ""},
	} {
		conf := w.tlsConfig()
		if tt.certificate {
			conf.Certificates = []tls.Certificate{w.pki.issue(string(testOrg)+"/u", time.Hour)}
		}
		nc := w.dial(conf)
		_ = nc.SetDeadline(time.Now().Add(timeout))
		if _, err := io.WriteString(nc, strings.Replace(upgradeRequest, tt.replace[0], tt.replace[1], 1)); err != nil {
			t.Fatal(tt.name, err)
		}
		answer, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil {
			t.Fatal(tt.name, err)
		}
		answer.Body.Close()
		nc.Close()
		h := answer.Header
		if answer.StatusCode != tt.status || h.Get("Sec-WebSocket-Protocol") != tt.subprotocol || h.Get("Sec-WebSocket-Extensions") != "" {
			t.Errorf("%s: %s with %v", tt.name, answer.Status, h)
		}
		if tt.status == 101 && h.Get("Sec-WebSocket-Accept") != "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" {
			t.Errorf("%s: %v", tt.name, h)
		}
	}
}
