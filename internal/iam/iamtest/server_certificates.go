package iamtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
)

// customer is the certificate authority that issues an organisation's own server certificates.
var customer = func() (a struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}) {
	a.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	a.cert = &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Customer authority"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(1000 * time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	der, _ := x509.CreateCertificate(rand.Reader, a.cert, a.cert, a.key.Public(), a.key)
	a.cert, _ = x509.ParseCertificate(der)
	return a
}()

// serverChain signs a server certificate and returns the chain as PEM.
func serverChain(key any, names ...string) []byte {
	serial, _ := rand.Int(rand.Reader, big.NewInt(1<<62))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: serial, DNSNames: names, NotBefore: time.Now().Add(-time.Minute),
		NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, customer.cert, key, customer.key)
	if err != nil {
		panic(err)
	}
	leaf := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return append(leaf, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: customer.cert.Raw})...)
}

// SignRequest signs a certificate request in PEM, and returns the server's chain. It returns nil if the request is not PEM.
func SignRequest(request []byte, names ...string) []byte {
	b, _ := pem.Decode(request)
	if b == nil {
		return nil
	}
	r, err := x509.ParseCertificateRequest(b.Bytes)
	if err != nil || r.CheckSignature() != nil {
		panic(err)
	}
	return serverChain(r.PublicKey, names...)
}

// ServerPair returns a server's chain and its new key, both in PEM.
func ServerPair(names ...string) (chain []byte, key secret.String) {
	k, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	der, _ := x509.MarshalPKCS8PrivateKey(k)
	return serverChain(k.Public(), names...), secret.New(string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}
