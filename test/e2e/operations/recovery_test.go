package operations

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
	"github.com/keepmq/keepmq/test/framework/server"
)

// endNow makes the certificate of m one that has ended a moment ago. Nobody waits for
// an hour here, so it is signed again with the authority's key, which is taken out of
// the folder of the server while that does not run.
func endNow(t *testing.T, data, org string, m *meter) {
	t.Helper()
	ctx := t.Context()
	db, err := sqlite.Open(ctx, filepath.Join(data, "keepmq.db"))
	must(t, err)
	defer db.Close()
	ring, err := keyring.Open(ctx, data, db)
	must(t, err)
	pair, err := tls.LoadX509KeyPair(m.cert, m.key)
	must(t, err)
	cert, err := x509.ParseCertificate(pair.Certificate[0])
	must(t, err)
	by, err := x509.ParseCertificate(pair.Certificate[1])
	must(t, err)
	purpose := fmt.Sprintf("certificate key %032x", by.SerialNumber)
	var sealed []byte
	must(t, db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT sealed_key FROM ca_org_authority WHERE serial = $1`, fmt.Sprintf("%032x", by.SerialNumber)).Scan(&sealed)
	}))
	sealer, err := ring.Sealer(ctx, auth.OrgID(org))
	must(t, err)
	where, err := sealer.Open(nil, sealed, []byte(purpose))
	must(t, err)
	der, err := ring.Open(purpose, where)
	must(t, err)
	key, err := x509.ParsePKCS8PrivateKey(der)
	must(t, err)

	before := fmt.Sprintf("%032x", cert.SerialNumber)
	cert.SerialNumber = new(big.Int).Add(cert.SerialNumber, big.NewInt(1))
	cert.NotAfter = time.Now().Add(-2 * time.Second)
	pair.Certificate[0], err = x509.CreateCertificate(rand.Reader, cert, by, cert.PublicKey, key)
	must(t, err)
	must(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for _, set := range []string{"ca_certificate SET serial = $2, not_after = $3", "device_certificate SET serial = $2, not_after = $3, late_at = $3"} {
			if _, err := tx.ExecContext(ctx, `UPDATE `+set+` WHERE serial = $1`, before, fmt.Sprintf("%032x", cert.SerialNumber), cert.NotAfter.UnixMicro()); err != nil {
				return err
			}
		}
		return nil
	}))
	var file bytes.Buffer
	for _, der := range pair.Certificate {
		must(t, pem.Encode(&file, &pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	must(t, os.WriteFile(m.cert, file.Bytes(), 0o600))
}

// renew asks for the next certificate with the present one, and keeps it.
func (i *installation) renew(m *meter) (status int) {
	i.t.Helper()
	pair, err := tls.LoadX509KeyPair(m.cert, m.key)
	must(i.t, err)
	conf := i.server.TLS()
	conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	web := &http.Client{Timeout: server.StartTime, Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}
	body, err := json.Marshal(map[string]string{"csr": m.csr})
	must(i.t, err)
	res, err := web.Post(fmt.Sprintf("https://127.0.0.1:%d/api/v1/renew", i.server.HTTPSPort), "application/json", bytes.NewReader(body))
	must(i.t, err)
	defer res.Body.Close()
	var got struct{ Chain string }
	if json.NewDecoder(res.Body).Decode(&got) == nil && got.Chain != "" {
		must(i.t, os.WriteFile(m.cert, []byte(got.Chain), 0o600))
	}
	return res.StatusCode
}

// A certificate that has ended connects nobody, and is good for the next one, as far
// as the organisation wants that.
func TestRecoveryWithEndedCertificate(t *testing.T) {
	i := &installation{t: t, data: filepath.Join(t.TempDir(), "data")}
	i.server = server.Start(t, i.data)
	i.api = i.server.SignIn()
	org := "/orgs/" + i.server.Org
	i.api.Call(http.MethodPost, org+"/types", map[string]string{"id": "meter"}, nil)
	back, never := i.meter("back"), i.meter("never")
	must(t, i.enrol(back))
	must(t, i.enrol(never))
	i.server.Stop()
	endNow(t, i.data, i.server.Org, back)
	endNow(t, i.data, i.server.Org, never)
	i.server = server.Start(t, i.data)
	i.api = i.api.On(i.server)

	if err := i.connects(back); err == nil {
		t.Error("it connects with a certificate that has ended")
	}
	if got := i.renew(back); got != http.StatusOK {
		t.Fatalf("renewing a certificate that has ended: status %d", got)
	}
	must(t, i.connects(back))
	i.api.Call(http.MethodPut, org+"/recovery", map[string]int{"days": 0, "times": 0}, nil)
	if got := i.renew(never); got == http.StatusOK {
		t.Error("it is renewed, and the organisation does not want that")
	}
	var ended struct {
		Items []struct{ ID, Refused string }
	}
	i.api.Call(http.MethodGet, org+"/certificates?late=true", nil, &ended)
	if len(ended.Items) != 1 || ended.Items[0].ID != "never" || ended.Items[0].Refused == "" {
		t.Errorf("who did not renew in time: %+v", ended.Items)
	}
}
