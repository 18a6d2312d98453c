package registry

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
	"github.com/keepmq/keepmq/internal/pki/ca/ocsp"
)

func TestPartitionedLists(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	f := newFactory(t, w)
	f.brings(org, authorities.ClientAuthority{})
	w.core.Fetch = func(_ context.Context, url string, _ int64) ([]byte, error) {
		url = strings.Replace(url, "swapped", "0", 1)
		n, now := byte(len(url)), w.clock.now()
		point := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Critical: true, Value: append([]byte{0x30, n + 6, 0xa0, n + 4, 0xa0, n + 2, 0x86, n}, url...)}
		return x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour),
			RevokedCertificateEntries: f.revoked, ExtraExtensions: []pkix.Extension{point}}, f.cert, f.key)
	}
	in := func(partition any) *x509.Certificate {
		return f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, CRLDistributionPoints: []string{fmt.Sprintf("%s/%v", factoryList, partition)}})
	}
	connect := func(c *x509.Certificate) error {
		_, err := w.Verifier.Verify(t.Context(), certLogin(org, "t:d", c))
		return err
	}
	revoked := in(7)
	f.revoke(revoked)
	for i := range 40 {
		check(t, connect(in(i)))
	}
	wantCode(t, connect(revoked), errs.Unauthenticated)
	wantCode(t, connect(in("swapped")), errs.Unavailable)
}

// RFC 9654, 2.1.
func TestStatusNonce(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	f := newFactory(t, w)
	f.brings(org, authorities.ClientAuthority{})
	var nonce []byte
	w.core.Ask = func(ctx context.Context, url string, question []byte) ([]byte, error) {
		r, err := ocsp.ParseRequest(question)
		check(t, err)
		nonce = r.Nonce
		return f.answers(ctx, url, question)
	}
	_, err := w.Verifier.Verify(t.Context(), certLogin(org, "t:d", f.asked("d:t:d")))
	if err != nil || len(nonce) != 32 {
		t.Errorf("nonce of %d bytes, %v", len(nonce), err)
	}
}

// awaitLists refreshes the lists that are due, and waits for them.
func (w *world) awaitLists(ctx context.Context) {
	var wg sync.WaitGroup
	authorities.RefreshLists(ctx, w.Authorities, &wg)
	wg.Wait()
}
