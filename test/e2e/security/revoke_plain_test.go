package security

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net/http"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt"
)

const plantPath = "/orgs/plant1"

// startPlant returns a server with the plain organisation plant1, which has the meter m1.
func startPlant(t *testing.T) *site {
	t.Helper()
	s := start(t)
	s.api.Call(http.MethodPost, "/orgs", map[string]string{"id": "plant1", "profile": "plain"}, nil)
	topics := map[string]any{"events": []string{"site/{device}"}, "confine": true}
	s.api.Call(http.MethodPost, plantPath+"/types", map[string]any{"id": "meter", "mapping": topics}, nil)
	s.api.Call(http.MethodPost, plantPath+"/devices", map[string]string{"type": "meter", "id": "m1"}, nil)
	return s
}

// asMeter connects with nothing but a certificate, and publishes as m1.
func (s *site) asMeter(t *testing.T, cert tls.Certificate) *client {
	t.Helper()
	conf := s.TLS()
	conf.Certificates = []tls.Certificate{cert}
	c := s.dial(t, conf)
	c.send(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 600, ClientID: "its-own-id"})
	if ack, ok := c.next().(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
		t.Fatalf("it does not connect: %+v", ack)
	}
	if code := c.publish("site/m1", "1", false); code >= mqtt.UnspecifiedError {
		t.Fatalf("it may not publish: %v", code)
	}
	return c
}

func (c *client) isCutOffBy(deadline time.Time) {
	c.t.Helper()
	p := c.next()
	if _, ok := p.(*mqtt.Disconnect); !ok || time.Now().After(deadline) {
		c.t.Errorf("%+v, %v after the deadline", p, time.Since(deadline))
	}
}

// A device with its own topics and client id is cut off as quickly as any other.
func TestRevocationInAPlainOrganisation(t *testing.T) {
	testtier.Mark(t, testtier.Timed)
	s := startPlant(t)
	for _, revoke := range []struct {
		method, path string
		body         any
	}{
		{http.MethodPost, "/revocations", map[string]string{"type": "meter", "device": "m1", "reason": "key-compromise"}},
		{http.MethodDelete, "/devices/meter/m1", nil},
	} {
		cert, err := s.enrol(t, s.invite(&org{id: "plant1"}, "meter/m1"), newKey(t))
		require.OK(t, err)
		c := s.asMeter(t, cert)
		s.api.Call(revoke.method, plantPath+revoke.path, revoke.body, nil)
		c.isCutOffBy(time.Now().Add(time.Second))
	}
}

// The connection ends with the certificate, also if the organisation's own CA has signed it.
func TestOwnCertificateExpiresInAPlainOrganisation(t *testing.T) {
	testtier.Mark(t, testtier.Timed)
	s := startPlant(t)
	rootKey, key := newKey(t), newKey(t)
	root := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Plant CA"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, root, root, rootKey.Public(), rootKey)
	require.OK(t, err)
	var authority struct{ ID string }
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	s.api.Call(http.MethodPost, plantPath+"/authorities", map[string]any{"certificate": text, "identity": "common-name", "unchecked": true}, &authority)
	s.api.Call(http.MethodPost, plantPath+"/authorities/"+authority.ID+"/vouch", nil, nil)

	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "m1"}, NotBefore: root.NotBefore, NotAfter: time.Now().Add(4 * time.Second),
	}
	der, err = x509.CreateCertificate(rand.Reader, leaf, root, key.Public(), rootKey)
	require.OK(t, err)
	c := s.asMeter(t, tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key})
	c.isCutOffBy(leaf.NotAfter.Add(2 * time.Second))
}
