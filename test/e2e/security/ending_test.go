package security

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// A connection ends with the certificate it came with, and not before: over TCP, over
// WebSocket, and for HTTPS messaging on a connection that stays open. Our own
// certificates live for an hour at least, so these are of an authority that the
// organisation has brought.
func TestConnectionEndsWithCertificate(t *testing.T) {
	t.Parallel()
	s := start(t)
	root := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Factory"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	signer := newKey(t)
	serial := int64(1)
	sign := func(name string, end time.Time) tls.Certificate {
		t.Helper()
		key, tbs, pub := newKey(t), root, crypto.PublicKey(signer.Public())
		if serial > 1 {
			tbs = &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name}, NotBefore: root.NotBefore, NotAfter: end}
			pub = key.Public()
		}
		serial++
		der, err := x509.CreateCertificate(rand.Reader, tbs, root, pub, signer)
		if err != nil {
			t.Fatal(err)
		}
		return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	}
	text := func(c tls.Certificate) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}))
	}
	var made struct{ ID, Code string }
	at := "/orgs/" + s.ours.id + "/authorities"
	s.api.Call(http.MethodPost, at, map[string]any{"certificate": text(sign("", root.NotAfter)), "types": []string{"sensor"}, "most": 3}, &made)
	s.api.Call(http.MethodPost, at+"/"+made.ID+"/proof", map[string]any{"certificate": text(sign(made.Code, root.NotAfter))}, nil)

	const life = 20 * time.Second // time enough to connect three times on a busy machine
	end := time.Now().Add(life).Truncate(time.Second)
	with := func(name string) *tls.Config {
		conf, cert := s.TLS(), sign("d:sensor:"+name, end)
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
		return conf
	}
	over := s.dial(t, with("tcp"))
	over.send(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 600, ClientID: "d:" + s.ours.id + ":sensor:tcp"})
	if ack, ok := over.next().(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
		t.Fatalf("it does not connect: %+v", ack)
	}
	web, ok := s.overWebSocket(t, sign("d:sensor:web", end), "d:"+s.ours.id+":sensor:web")
	if !ok {
		t.Fatal("it does not connect over WebSocket")
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: with("http")}, Timeout: patience}
	t.Cleanup(client.CloseIdleConnections)
	post := func() int {
		t.Helper()
		req, err := http.NewRequest(http.MethodPost, "https://"+s.address()+"/api/v0002/device/types/sensor/devices/http/events/e", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		req.Host = s.ours.id + ".messaging.localhost"
		req.Header.Set("Content-Type", "application/json")
		return status(t, client, req)
	}
	if got := post(); got != http.StatusOK {
		t.Fatalf("HTTPS messaging answers %d", got)
	}
	if !time.Now().Before(end) {
		t.Fatal("the machine is too slow for this test")
	}

	ended := func(how string, p mqtt.Packet) {
		t.Helper()
		if d, ok := p.(*mqtt.Disconnect); p != nil && (!ok || !d.Code.IsError()) || time.Now().Before(end) {
			t.Errorf("%s: %+v, %v after the end of the certificate", how, p, time.Since(end))
		}
	}
	ended("over TCP", over.within(life+patience))
	p, _ := web.Packet(mqtt.V5)
	ended("over WebSocket", p)
	if got := post(); got == http.StatusOK {
		t.Error("HTTPS messaging goes on")
	}
}
