package authorities_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/pki/ca/ocsp"
)

func TestPartitionedLists(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	f.AddTo(org, authorities.ClientAuthority{})
	w.Core().Fetch = func(_ context.Context, url string, _ int64) ([]byte, error) {
		url = strings.Replace(url, "swapped", "0", 1)
		n, now := byte(len(url)), w.Clock.Now()
		point := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Critical: true, Value: append([]byte{0x30, n + 6, 0xa0, n + 4, 0xa0, n + 2, 0x86, n}, url...)}
		return x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour),
			RevokedCertificateEntries: f.Revoked, ExtraExtensions: []pkix.Extension{point}}, f.Cert, f.Key)
	}
	in := func(partition any) *x509.Certificate {
		return f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, CRLDistributionPoints: []string{fmt.Sprintf("%s/%v", iamtest.FactoryList, partition)}})
	}
	connect := func(c *x509.Certificate) error {
		_, err := w.Verifier.Verify(t.Context(), iamtest.CertLogin(org, "t:d", c))
		return err
	}
	revoked := in(7)
	f.Revoke(revoked)
	for i := range 40 {
		iamtest.Check(t, connect(in(i)))
	}
	iamtest.WantCode(t, connect(revoked), errs.Unauthenticated)
	iamtest.WantCode(t, connect(in("swapped")), errs.Unavailable)
}

// RFC 9654, 2.1.
func TestStatusNonce(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	f.AddTo(org, authorities.ClientAuthority{})
	var nonce []byte
	w.Core().Ask = func(ctx context.Context, url string, question []byte) ([]byte, error) {
		r, err := ocsp.ParseRequest(question)
		iamtest.Check(t, err)
		nonce = r.Nonce
		return f.RespondOCSP(ctx, url, question)
	}
	_, err := w.Verifier.Verify(t.Context(), iamtest.CertLogin(org, "t:d", f.OCSPDevice("d:t:d")))
	if err != nil || len(nonce) != 32 {
		t.Errorf("nonce of %d bytes, %v", len(nonce), err)
	}
}

// awaitLists refreshes the lists that are due, and waits for them.
func awaitLists(ctx context.Context, w *iamtest.World) {
	var wg sync.WaitGroup
	authorities.RefreshLists(ctx, w.Authorities, &wg)
	wg.Wait()
}
