package node

import (
	"crypto/tls"
	"net/http"
	"sync"
)

// A broker's HTTPS port answers probes and, with https.mqtt, takes MQTT clients. It passes nothing on to
// control, not even encrypted: a broker has the server's TLS key, so it could read passwords and sign-in codes.

func refuseRequest(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "this is a broker, which serves only messaging; the console and the API are on the storing nodes", http.StatusMisdirectedRequest)
}

// configureBrokerTLS lets probes through before control has sent a certificate, because a broker saves none.
func (w *webPort) configureBrokerTLS() {
	temporary := sync.OnceValues(temporaryCertificate)
	w.tls.Store(&tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if w.m.front.link.Served() {
				return w.m.front.certificates.Get(hello)
			}
			cert, err := temporary()
			return &cert, err
		},
	})
}
