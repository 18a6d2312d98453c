package replicalogin_test

import (
	"crypto/x509"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// A holder is the device t:d of a new organisation, with a certificate.
type holder struct {
	org       auth.OrgID
	cert      *x509.Certificate
	factory   *iamtest.Factory
	authority string // the id of the organisation's own CA
}

func newHolder(t *testing.T, w *iamtest.World, kind string) holder {
	h := holder{factory: iamtest.NewFactory(t, w)}
	h.org, _ = w.Simple(t)
	h.cert = h.factory.Named("d:t:d")
	switch kind {
	case "issued":
		h.cert = w.Enrolled(t, h.org)
	case "own CA":
		h.authority = h.factory.AddTo(h.org, authorities.ClientAuthority{}).ID
	case "registered":
		all := []certificates.Registration{{Device: records.DeviceName{Type: "t", ID: "d"}, Fingerprint: ca.Fingerprint(h.cert)}}
		require.OK(t, iamtest.Second(w.Certificates.Register(t.Context(), w.Admin, h.org, all)))
	}
	return h
}

func (h holder) login() auth.Credentials { return iamtest.CertLogin(h.org, "t:d", h.cert) }

// admitAfterLeader checks that the first use of a certificate is left to the leader, and that the second gets the same grant.
func (f *follower) admitAfterLeader(t *testing.T, w *iamtest.World, h holder) {
	t.Helper()
	f.Applied++
	f.expect(t, false, f.Applied, h.login())
	require.OK(t, f.CheckChain(t.Context(), f.Replica, f.Applied, []*x509.Certificate{h.cert}))
	want, err := w.Verifier.Verify(t.Context(), h.login())
	require.OK(t, err)
	if got := f.expect(t, true, f.Applied, h.login()).Grant; !reflect.DeepEqual(got.Spec(), want.Spec()) {
		t.Errorf("got %+v, want %+v", got.Spec(), want.Spec())
	}
}

func TestCertificateAdmitsOnlyItsHolder(t *testing.T) {
	for _, kind := range []string{"issued", "own CA", "registered"} {
		t.Run(kind, func(t *testing.T) {
			w := iamtest.NewWorld(t)
			f := follow(t, w, "leader")
			h := newHolder(t, w, kind)
			other, _ := w.Simple(t)
			w.NewDevice(t, records.Device{Org: h.org, Type: "t", ID: "e"})
			f.admitAfterLeader(t, w, h)

			f.expect(t, false, f.Applied, iamtest.CertLogin(other, "t:d", h.cert))
			f.expect(t, false, f.Applied, iamtest.CertLogin(h.org, "t:e", h.cert))
			atOtherHost := h.login()
			atOtherHost.ServerName = string(other) + ".messaging.example.org"
			f.expect(t, false, f.Applied, atOtherHost)

			der := slices.Clone(h.cert.Raw)
			der[len(der)-1]++ // the signature
			unsigned, err := x509.ParseCertificate(der)
			require.OK(t, err)
			f.expect(t, false, f.Applied, iamtest.CertLogin(h.org, "t:d", unsigned))
			for _, chain := range [][]*x509.Certificate{nil, {unsigned}} {
				if f.CheckChain(t.Context(), f.Replica, f.Applied, chain) == nil {
					t.Errorf("a bad chain of %d passes", len(chain))
				}
			}

			f.expect(t, true, f.Applied, h.login())
			w.Clock.Move(100 * 24 * time.Hour)
			f.expect(t, false, f.Applied, h.login())
		})
	}
}

func TestRevokedCertificates(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	f := follow(t, w, "leader")
	revoke := func(scope ca.Scope) error {
		return iamtest.Second(w.Certificates.Revoke(ctx, w.Admin, certificates.Revocation{Scope: scope, Reason: "key-compromise"}))
	}
	bySerial := func(h holder) error { return revoke(ca.Scope{Org: h.org, Serial: certificates.SerialOf(h.cert)}) }
	lockKey := func(h holder) error {
		lock := records.Lock{Org: h.org, Kind: records.LockKey, Target: certificates.ShownOf(h.cert).Key, Reason: "stolen"}
		return iamtest.Second(w.Locks.CreateLock(ctx, w.Admin, lock))
	}
	changeCA := func(h holder, c authorities.AuthorityChange) error {
		return iamtest.Second(w.Authorities.UpdateAuthority(ctx, w.Admin, h.org, h.authority, c))
	}
	for _, tt := range []struct {
		kind, name string
		revoke     func(holder) error
	}{
		{"issued", "serial", bySerial},
		{"issued", "lock", lockKey},
		{"issued", "authority", func(h holder) error {
			return revoke(ca.Scope{Org: h.org, Authority: certificates.ShownOf(h.cert).Authority})
		}},
		{"issued", "issuing authority", func(holder) error {
			by, serial := audit.Event{Actor: w.Admin.Principal}, certificates.SerialOf(w.CA.Chain()[0])
			return w.ChangeOutside(ctx, func() error { return iamtest.Second(w.CA.RevokeAuthority(ctx, by, serial, 1)) })
		}},
		{"own CA", "serial", bySerial},
		{"own CA", "lock", lockKey},
		{"own CA", "inactive", func(h holder) error { return changeCA(h, authorities.AuthorityChange{Active: new(false)}) }},
		{"own CA", "deleted", func(h holder) error { return w.Authorities.DeleteAuthority(ctx, w.Admin, h.org, h.authority) }},
		{"own CA", "uploaded list", func(h holder) error {
			h.factory.Revoke(h.cert)
			list, err := h.factory.Fetch(ctx, iamtest.FactoryList, 1<<20)
			if err != nil {
				return err
			}
			return changeCA(h, authorities.AuthorityChange{RevocationList: &list})
		}},
		{"registered", "serial", bySerial},
		{"registered", "removed", func(h holder) error { return w.Certificates.Unregister(ctx, w.Admin, h.org, ca.Fingerprint(h.cert)) }},
	} {
		t.Run(tt.kind+"/"+tt.name, func(t *testing.T) {
			h := newHolder(t, w, tt.kind)
			f.admitAfterLeader(t, w, h)
			require.OK(t, tt.revoke(h))
			f.Applied++
			f.expect(t, false, f.Applied-1, h.login()) // the replica has it before the front
			f.expect(t, false, f.Applied, h.login())
		})
	}
}

// The authority commits a revocation after its entry in the log of rights. A login in between fills the caches anew.
func TestLoginDuringARevocation(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	f := follow(t, w, "leader")
	h := newHolder(t, w, "issued")
	require.OK(t, w.ChangeOutside(ctx, func() error {
		f.admitAfterLeader(t, w, h)
		return w.CA.Revoke(ctx, h.cert.SerialNumber, 1)
	}))
	f.Applied++
	f.expect(t, false, f.Applied, h.login())
}

// Only the leader follows revocation lists and OCSP responders, even for a CA that may go unchecked.
func TestPublishedStatusNeedsTheLeader(t *testing.T) {
	w := iamtest.NewWorld(t)
	f := follow(t, w, "leader")
	org, _ := w.Simple(t)
	factory := iamtest.NewFactory(t, w)
	factory.AddTo(org, authorities.ClientAuthority{Unchecked: true})
	for _, cert := range []*x509.Certificate{factory.Device("d:t:d"), factory.OCSPDevice("d:t:d")} {
		login := iamtest.CertLogin(org, "t:d", cert)
		require.OK(t, iamtest.Second(w.Verifier.Verify(t.Context(), login)))
		f.expect(t, false, 1, login)
	}
}
