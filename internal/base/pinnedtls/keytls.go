// Package pinnedtls sets up mutual TLS between processes that know each other by their
// public keys. It needs no certificate authority, and nothing in it expires.
package pinnedtls

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"time"
)

// Certificate returns the certificate that the holder of key shows under these names.
func Certificate(key ed25519.PrivateKey, names ...string) (tls.Certificate, error) {
	parent := anchorTemplate()
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "KeepMQ link"}, DNSNames: names,
		NotBefore: parent.NotBefore, NotAfter: parent.NotAfter, KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, parent, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make certificate of the link: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// anchorTemplate returns the issuer that the certificate of an identity names.
// In practice it never expires: an identity is valid for as long as the two processes are paired.
func anchorTemplate() *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "KeepMQ identity"},
		NotBefore: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
}

// Trust returns a pool that trusts only the holders of keys. TLS needs trust anchors
// in the form of certificates, but checks only their name and key, not who signed
// them. So each is signed with a throwaway key.
func Trust(keys ...ed25519.PublicKey) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	_, passing, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		der, err := x509.CreateCertificate(rand.Reader, anchorTemplate(), anchorTemplate(), key, passing)
		if err != nil {
			return nil, fmt.Errorf("trust a key: %w", err)
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("trust a key: %w", err)
		}
		pool.AddCert(cert)
	}
	return pool, nil
}

// Peer returns the public key of the other end of a connection.
func Peer(s *tls.ConnectionState) ed25519.PublicKey {
	if s == nil || len(s.PeerCertificates) == 0 {
		return nil
	}
	key, _ := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	return key
}
