package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// ownCertificate gives an organisation a CA that registers users, and returns a client's configuration.
func (s *site) ownCertificate(org, name string) *tls.Config {
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(s.t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(s.t, err)
	leaf := x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	ca := leaf
	ca.Subject.CommonName, ca.KeyUsage = "Factory", x509.KeyUsageCertSign
	ca.IsCA, ca.BasicConstraintsValid = true, true
	caDER, err := x509.CreateCertificate(rand.Reader, &ca, &ca, caKey.Public(), caKey)
	require.OK(s.t, err)
	leafDER, err := x509.CreateCertificate(rand.Reader, &leaf, &ca, key.Public(), caKey)
	require.OK(s.t, err)
	var authority struct{ ID string }
	path, text := "/orgs/"+org+"/authorities", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: caDER}))
	s.nodes[0].call("POST", path, object{"certificate": text, "identity": "common-name", "register_users": true, "most": 1}, &authority)
	s.nodes[0].call("POST", path+"/"+authority.ID+"/vouch", nil, nil)
	config := s.tls.Clone()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &tls.Certificate{PrivateKey: key, Certificate: [][]byte{leafDER}}, nil
	}
	return config
}

// checkOwnCA uses one certificate of an organisation's own CA on every node, and revokes it.
func (s *site) checkOwnCA(org string) {
	s.checkRevocation(org, s.ownCertificate(org, "cloned"), object{"user": "cloned", "reason": "key-compromise"})
}

// checkRegistered does the same with a self-signed certificate that is registered by its fingerprint.
func (s *site) checkRegistered(org string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(s.t, err)
	leaf := x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, &leaf, &leaf, key.Public(), key)
	require.OK(s.t, err)
	config := s.tls.Clone()
	config.Certificates = []tls.Certificate{{PrivateKey: key, Certificate: [][]byte{der}}}
	id, fingerprint := "02:00:00:12:34:56", fmt.Sprintf("%x", sha256.Sum256(der))
	s.nodes[0].call("POST", "/orgs/"+org+"/types", object{"id": "thing"}, nil)
	s.nodes[0].call("POST", "/orgs/"+org+"/devices", object{"type": "thing", "id": id}, nil)
	s.nodes[0].call("POST", "/orgs/"+org+"/registered-certificates", object{"items": []object{{"type": "thing", "id": id, "fingerprint": fingerprint}}}, nil)
	s.checkRevocation(org, config, object{"fingerprint": fingerprint, "reason": "key-compromise"})
}

func (s *site) checkRevocation(org string, config *tls.Config, revocation object) {
	connect := func(n *node) (*conn, error) {
		nc, err := tls.DialWithDialer(dialer(timeout), "tcp", n.mqtt, config)
		require.OK(s.t, err)
		s.t.Cleanup(func() { _ = nc.Close() })
		return greet(nc, &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: s.name(), Username: mqtt.Some(org + "/")}, timeout)
	}
	v := victims{site: s}
	for _, n := range s.nodes {
		c, err := connect(n)
		require.OK(s.t, err)
		v.conns = append(v.conns, c)
	}
	s.nodes[1].call("POST", "/orgs/"+org+"/revocations", revocation, nil)
	v.checkDisconnected(time.Now())
	for _, n := range s.nodes {
		_, err := connect(n)
		require.OK(s.t, matches("CONNACK 0x8[67]", err))
	}
}
