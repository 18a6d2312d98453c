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

	"github.com/keepmq/keepmq/internal/ca/ocsp"
	"github.com/keepmq/keepmq/internal/errs"
)

func TestPartitionedLists(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	f := newFactory(t, w)
	f.brings(org, ClientAuthority{})
	w.fetch = func(_ context.Context, url string, _ int64) ([]byte, error) {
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
		_, err := w.Verify(t.Context(), certLogin(org, "t:d", c))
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

func TestListLimits(t *testing.T) {
	var l lists
	enter := func(authority string, id int, loading bool) error {
		_, _, err := l.enter(listKey{"abc123", authority, fmt.Sprint(id)}, &revocationList{loading: loading})
		return err
	}
	for i := range maxLists {
		check(t, enter("a", i, false))
	}
	wantCode(t, enter("a", maxLists, false), errs.Denied)
	for i := range newListsOfOrg {
		check(t, enter("b", i, true))
	}
	wantCode(t, enter("b", newListsOfOrg, true), errs.Unavailable)
	for i, want := range []bool{true, true, false} {
		if k := (listKey{"abc123", "a", fmt.Sprint(i)}); l.reserve(k, l.all[k], maxList) != want {
			t.Errorf("list %d: want room = %v", i, want)
		}
	}
}

func TestSlowListsHoldUpNoOtherOrganisation(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.fetch = func(ctx context.Context, url string, _ int64) ([]byte, error) {
		if url == "fast" {
			cancel()
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	var wg sync.WaitGroup
	for i := range 2 * listsAtOnce {
		_, _, err := w.lists.enter(listKey{"slow00", "a", fmt.Sprint(i)}, &revocationList{})
		check(t, err)
	}
	w.refreshLists(ctx, &wg)
	_, _, err := w.lists.enter(listKey{"fast00", "b", "1"}, &revocationList{url: "fast"})
	check(t, err)
	w.refreshLists(ctx, &wg)
	wg.Wait() // only the fast list ends the others
}

// RFC 9654, 2.1.
func TestStatusNonce(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	f := newFactory(t, w)
	f.brings(org, ClientAuthority{})
	var nonce []byte
	w.ask = func(ctx context.Context, url string, question []byte) ([]byte, error) {
		r, err := ocsp.ParseRequest(question)
		check(t, err)
		nonce = r.Nonce
		return f.answers(ctx, url, question)
	}
	_, err := w.Verify(t.Context(), certLogin(org, "t:d", f.asked("d:t:d")))
	if err != nil || len(nonce) != 32 {
		t.Errorf("nonce of %d bytes, %v", len(nonce), err)
	}
}

// awaitLists refreshes the lists that are due, and waits for them.
func (w *world) awaitLists(ctx context.Context) {
	var wg sync.WaitGroup
	w.refreshLists(ctx, &wg)
	wg.Wait()
}
