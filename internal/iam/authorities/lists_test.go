package authorities

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"runtime"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
)

func TestLargeListsAreReadOneAtATime(t *testing.T) {
	now := time.Now()
	public, key, err := ed25519.GenerateKey(nil)
	require.OK(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	require.OK(t, err)
	issuer, err := x509.ParseCertificate(der)
	require.OK(t, err)
	listOf := func(entries int) []byte {
		list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}
		for i := range entries {
			entry := x509.RevocationListEntry{SerialNumber: big.NewInt(int64(i)), RevocationTime: now}
			list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
		}
		file, err := x509.CreateRevocationList(rand.Reader, list, issuer, key)
		require.OK(t, err)
		return file
	}
	const entries = 15_000
	small, large := listOf(10), listOf(entries)
	var l lists
	x, _, err := l.enter(listKey{}, &revocationList{by: &ClientAuthority{Certificate: issuer}})
	require.OK(t, err)

	l.large <- struct{}{} // another large list is being read
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = l.read(ended, small, x, now)
	require.OK(t, err)
	if _, err := l.read(ended, large, x, now); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("a second large list: %v", err)
	}
	<-l.large

	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	list, err := l.read(t.Context(), large, x, now)
	require.OK(t, err)
	runtime.GC()
	runtime.ReadMemStats(&after)
	kept := int(after.HeapAlloc) - int(before.HeapAlloc)
	if len(list.serials) != entries || kept > 6*len(large) {
		t.Errorf("a list of %d bytes keeps %d serial numbers in %d bytes", len(large), len(list.serials), kept)
	}
}
