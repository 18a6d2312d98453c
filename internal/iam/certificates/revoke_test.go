package certificates_test

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// Each scope hits what it names, of its own organisation, and nothing else.
func TestRevokeScopes(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	other, _ := w.Simple(t)
	w.NewType(t, org, "tt", records.ClassDevice)
	enrol := func(org auth.OrgID, typ, id string) *x509.Certificate {
		t.Helper()
		if id != "d" || typ != "t" {
			w.NewDevice(t, records.Device{Org: org, Type: typ, ID: id})
		}
		token, err := w.Enrolment.CreateEnrolment(ctx, w.Admin, org, typ, id, 0)
		iamtest.Check(t, err)
		chain, err := w.Enrolment.Enrol(ctx, token, records.DeviceName{}, iamtest.NewCSR(t), "192.0.2.1")
		iamtest.Check(t, err)
		return chain[0]
	}
	certs := map[string]*x509.Certificate{"t:d": enrol(org, "t", "d"), "t:e": enrol(org, "t", "e"), "tt:d": enrol(org, "tt", "d"), "t:f": enrol(org, "t", "f")}
	foreign := enrol(other, "t", "d")
	works := func(org auth.OrgID, name string, c *x509.Certificate) bool {
		_, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, name, c))
		return err == nil
	}
	by := iam.Actor{Principal: auth.Principal{Org: other, Kind: auth.Application, ID: "a"}}
	for _, tt := range []struct {
		scope ca.Scope
		hits  []string
	}{
		{ca.Scope{Serial: certificates.SerialOf(certs["t:f"])}, []string{"t:f"}},
		{ca.Scope{Type: "t", Device: "e"}, []string{"t:e"}},
		{ca.Scope{Type: "t", Device: "e"}, nil},
		{ca.Scope{Serial: certificates.SerialOf(certs["t:f"])}, nil},
		{ca.Scope{Type: "t"}, []string{"t:d"}},
		{ca.Scope{Authority: hex.EncodeToString(certs["tt:d"].AuthorityKeyId)}, []string{"tt:d"}},
		{ca.Scope{}, nil},
	} {
		tt.scope.Org = org
		v := certificates.Revocation{Scope: tt.scope, Reason: "key-compromise"}
		_, err := w.Certificates.Revoke(ctx, by, v)
		iamtest.WantCode(t, err, errs.NotFound)
		isStolen := v.Device != "" || v.Serial != "" && len(tt.hits) > 0
		want := certificates.Hit{Certificates: int64(len(tt.hits)), Devices: int64(len(tt.hits)), Tokens: isStolen}
		if got, err := w.Certificates.PreviewRevocation(ctx, w.Admin, v); err != nil || got != want {
			t.Errorf("%v: would hit %+v, %v; want %+v", tt.scope, got, err, want)
		}
		for _, name := range tt.hits {
			if !works(org, name, certs[name]) {
				t.Errorf("%v: %s does not work before", tt.scope, name)
			}
		}
		w.DB.Fail(iamtest.ErrDisk)
		_, err = w.Certificates.Revoke(ctx, w.Admin, v)
		iamtest.WantCode(t, err, errs.Unavailable)
		w.DB.Fail(nil)
		if got, err := w.Certificates.Revoke(ctx, w.Admin, v); err != nil || got != want {
			t.Errorf("%v: hit %+v, %v; want %+v", tt.scope, got, err, want)
		}
		for _, name := range tt.hits {
			if works(org, name, certs[name]) {
				t.Errorf("%v: %s works", tt.scope, name)
			}
			delete(certs, name)
		}
		for name, c := range certs {
			if !works(org, name, c) {
				t.Errorf("%v: %s does not work any more", tt.scope, name)
			}
		}
		if !works(other, "t:d", foreign) {
			t.Errorf("%v: another organisation is hit", tt.scope)
		}
	}
	for name, v := range map[string]certificates.Revocation{
		"reason": {Scope: ca.Scope{Org: org}, Reason: "boredom"}, "serial": {Scope: ca.Scope{Org: org, Serial: "1x"}, Reason: "cessation"},
		"authority": {Scope: ca.Scope{Org: org, Authority: "x"}, Reason: "cessation"}, "type": {Scope: ca.Scope{Org: org, Type: "a/b"}, Reason: "cessation"},
	} {
		_, err := w.Certificates.Revoke(ctx, w.Admin, v)
		if errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, err := w.Certificates.Revoke(ctx, w.Admin, certificates.Revocation{Scope: ca.Scope{Org: org, Authority: "0102030405060708"}, Reason: "cessation"})
	iamtest.WantCode(t, err, errs.NotFound)
}

// A cutOff is an authority after which the store fails.
type cutOff struct {
	iam.Authority
	w *iamtest.World
}

func (c cutOff) RevokeScope(ctx context.Context, s ca.Scope, reason int) (int64, error) {
	n, err := c.Authority.RevokeScope(ctx, s, reason)
	c.w.DB.Fail(iamtest.ErrDisk)
	return n, err
}

// If it ends between the ledger and our own rows, the certificate is refused.
func TestRevokeInterrupted(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	cert := w.Enrolled(t, org)
	w.Core().Issuer = cutOff{w.Core().Issuer, w}
	_, err := w.Certificates.Revoke(t.Context(), w.Admin, certificates.Revocation{Scope: ca.Scope{Org: org}, Reason: "cessation"})
	iamtest.WantCode(t, err, errs.Unavailable)
	w.DB.Fail(nil)
	_, err = w.Verifier.Verify(t.Context(), iamtest.CertLogin(org, "t:d", cert))
	iamtest.WantCode(t, err, errs.Unauthenticated)
}
