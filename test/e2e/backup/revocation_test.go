package backup

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// newCertificate writes NAME.pem. Without an issuer the certificate is self-signed, and a CA.
func newCertificate(d *fixture.Installation, name string, issuer *tls.Certificate) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(d.T, err)
	c := &tls.Certificate{PrivateKey: key, Leaf: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: issuer == nil, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}}
	issuer = cmp.Or(issuer, c)
	der, err := x509.CreateCertificate(rand.Reader, c.Leaf, issuer.Leaf, key.Public(), issuer.PrivateKey)
	require.OK(d.T, err)
	d.File(name+".pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	c.Certificate = [][]byte{der}
	return c
}

// admits checks which of the certificates let a client into plain1.
func admits(d *fixture.Installation, all map[string]*tls.Certificate, want ...string) {
	d.T.Helper()
	for name, cert := range all {
		e := d.Endpoint
		e.TLS = e.TLS.Clone()
		e.TLS.ClientSessionCache = nil
		e.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
		c, ack := e.Raw(fixture.Account{Client: name, User: "plain1/ignored", Password: "ignored"}, mqtt.V5, true, 0)
		d.T.Cleanup(c.Close)
		if ack == nil || (ack.Code == 0) != slices.Contains(want, name) {
			d.T.Errorf("%s: CONNACK %+v, but exactly %v should get in", name, ack, want)
		}
	}
}

// No restore brings back a revoked certificate of an own CA, or one that was registered by fingerprint.
func TestRevocationsSurviveRestore(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	inOrg := func(want string, args ...string) { d.Keepmq(want, append(args, "--org", "plain1")...) }
	factory := newCertificate(d, "factory", nil)
	var authority struct{ ID string }
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: factory.Certificate[0]}))
	d.API.Call(http.MethodPost, "/orgs/plain1/authorities",
		map[string]any{"certificate": text, "identity": "common-name", "register_users": true, "most": 9}, &authority)
	inOrg("active", "authority", "vouch", authority.ID)
	all := map[string]*tls.Certificate{"ann": newCertificate(d, "ann", factory), "bob": newCertificate(d, "bob", factory)}
	inOrg("pump", "type", "create", "pump")
	for _, id := range []string{"p1", "p2"} {
		all[id] = newCertificate(d, id, nil)
		inOrg(id, "device", "create", "pump:"+id)
		inOrg("pump:"+id+" +registered", "cert", "register", id, "--file", id+".pem")
	}
	admits(d, all, "ann", "bob", "p1", "p2")
	d.Keepmq("Last backup", "backup", "create", "--to", usb)
	before := backupPlace(d).Backups[0].Format(time.RFC3339Nano)

	var both []byte
	for _, name := range []string{"ann", "bob"} {
		both = append(both, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: all[name].Certificate[0]})...)
	}
	inOrg("more than one client's", "cert", "revoke", "--file", d.File("both.pem", string(both)), "--reason", "key-compromise", "--yes")
	inOrg("Revoked: +1", "cert", "revoke", "--user", "bob", "--reason", "key-compromise", "--yes")
	inOrg("Revoked: +1", "cert", "revoke", "--file", "p2.pem", "--reason", "key-compromise", "--yes")
	d.Keepmq("Last backup", "backup", "create")
	admits(d.Restored(usb, nil), all, "ann", "p1")

	inOrg("Restored", "restore", "--from", usb, "--at", before, "--yes")
	admits(d, all, "ann", "p1")
}
