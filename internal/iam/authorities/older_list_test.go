package authorities_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
)

// listOf returns a revocation list of f with a number and an age, which revokes some certificates.
func listOf(f *iamtest.Factory, number int64, age time.Duration, revoked ...*x509.Certificate) []byte {
	now := f.W.Clock.Now()
	list := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: now.Add(-age), NextUpdate: now.Add(24 * time.Hour)}
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: now})
	}
	return require.Value(x509.CreateRevocationList(rand.Reader, list, f.Cert, f.Key))
}

// unnumberedList returns an empty list without a number, as OpenSSL writes by default.
func unnumberedList(f *iamtest.Factory, age time.Duration) []byte {
	now := f.W.Clock.Now()
	//nolint:staticcheck // its successor demands a number
	return require.Value(f.Cert.CreateCRL(rand.Reader, f.Key, nil, now.Add(-age), now.Add(time.Hour)))
}

func TestOnlyANewerUploadedListAdmitsAgain(t *testing.T) {
	t.Parallel()
	p := newPlant(t)
	f := iamtest.NewFactory(t, p.World)
	x, stolen := f.AddTo(p.org, authorities.ClientAuthority{}), f.Named("d:t:d")
	upload := func(list []byte) error {
		return p.updating(x, authorities.AuthorityChange{RevocationList: &list})(t.Context())
	}
	present := listOf(f, 5, time.Hour, stolen)
	for name, c := range map[string]struct {
		list              []byte
		isRefused, admits bool
	}{
		"lower number":              {listOf(f, 4, 2*time.Hour), true, false},
		"lower number, later time":  {listOf(f, 4, 0), true, false},
		"same number, earlier time": {listOf(f, 5, 2*time.Hour), true, false},
		"no number, earlier time":   {unnumberedList(f, 2*time.Hour), true, false},
		"the same list":             {present, false, false},
		"higher number":             {listOf(f, 6, time.Hour), false, true},
		"no number, later time":     {unnumberedList(f, 0), false, true},
	} {
		require.OK(t, upload([]byte{}))
		require.OK(t, upload(present))
		if err := upload(c.list); (errs.CodeOf(err) == errs.Conflict) != c.isRefused || err != nil && !c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
		p.admits(stolen, c.admits)
	}

	// Earlier releases did not store which list they had, so the next one only adds to it.
	require.OK(t, upload([]byte{}))
	require.OK(t, upload(present))
	require.OK(t, p.Exec(t, `UPDATE client_authority SET list_version = ''`))
	older := listOf(f, 4, 2*time.Hour)
	require.OK(t, upload(older))
	require.OK(t, upload(older))
	p.admits(stolen, false)
}

func TestListOutlastsItsAuthority(t *testing.T) {
	t.Parallel()
	p := newPlant(t)
	f := iamtest.NewFactory(t, p.World)
	x, stolen, sound := f.AddTo(p.org, authorities.ClientAuthority{}), f.Named("d:t:d"), f.Named("d:t:d")
	present, older := listOf(f, 5, time.Hour, stolen), listOf(f, 4, 2*time.Hour)
	require.OK(t, p.updating(x, authorities.AuthorityChange{RevocationList: &present})(t.Context()))
	for range 2 {
		require.OK(t, p.deleting(x)(t.Context()))
		x = f.AddTo(p.org, authorities.ClientAuthority{})
		p.admits(stolen, false)
		p.admits(sound, true)
		iamtest.WantCode(t, p.updating(x, authorities.AuthorityChange{RevocationList: &older})(t.Context()), errs.Conflict)
	}
}

func TestOlderFetchedListIsIgnored(t *testing.T) {
	t.Parallel()
	p := newPlant(t)
	f := iamtest.NewFactory(t, p.World)
	f.AddTo(p.org, authorities.ClientAuthority{})
	stolen, sound := f.Device("d:t:d"), f.Device("d:t:d")
	served := listOf(f, 5, 0, stolen)
	p.Core().Fetch = func(context.Context, string, int64) ([]byte, error) { return served, nil }
	refreshAfter := func(d time.Duration, number int64) {
		p.Clock.Move(d)
		served = listOf(f, number, 0)
		var wg sync.WaitGroup
		authorities.RefreshLists(t.Context(), p.Authorities, &wg)
		wg.Wait()
	}
	p.admits(stolen, false)
	refreshAfter(2*time.Hour, 4)
	p.admits(stolen, false)
	p.admits(sound, true)

	refreshAfter(24*time.Hour, 1) // the stored list has ended, and the CA has restarted its numbers
	p.admits(sound, true)
}
