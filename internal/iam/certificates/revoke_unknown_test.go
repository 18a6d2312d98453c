package certificates_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

func revokeIn(t *testing.T, w *iamtest.World, org auth.OrgID, serial, key, fingerprint string) error {
	v := certificates.Revocation{Scope: ca.Scope{Org: org, Serial: serial}, Key: key, Fingerprint: fingerprint, Reason: "key-compromise"}
	return iamtest.Second(w.Certificates.Revoke(t.Context(), w.Admin, v))
}

// step-ca reported any serial number as revoked (smallstep/certificates, issue 718).
func TestRevocationThatWouldMissIsRefused(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	other, _ := w.Simple(t)
	cert := w.Enrolled(t, org)
	iamtest.WantCode(t, revokeIn(t, w, org, "", "", ca.Fingerprint(cert)), errs.NotFound)
	iamtest.WantCode(t, revokeIn(t, w, org, "abc", "", ""), errs.NotFound)
	iamtest.WantCode(t, revokeIn(t, w, other, certificates.SerialOf(cert), "", ""), errs.NotFound)

	require.OK(t, revokeIn(t, w, other, certificates.SerialOf(cert), certificates.AnyKey, ""))
	w.SignsIn(t, iamtest.CertLogin(org, "t:d", cert), "device:"+string(org)+":t:d")
	require.OK(t, revokeIn(t, w, org, certificates.SerialOf(cert), certificates.AnyKey, ""))
	w.SignsIn(t, iamtest.CertLogin(org, "t:d", cert), "")
}

func TestForgottenCertificateStaysRevoked(t *testing.T) {
	for _, by := range []string{"nothing", "file", "serial"} {
		t.Run(by, func(t *testing.T) {
			p := newParty(t)
			renewed := p.mustRenew(t, p.Enrolled(t, p.org), iamtest.NewCSR(t))
			shown := certificates.ShownOf(renewed)
			for _, table := range []string{"device_certificate", "ca_certificate"} {
				require.OK(t, p.Exec(t, `DELETE FROM `+table+` WHERE serial = '`+shown.Serial+`'`))
			}
			iamtest.WantCode(t, revokeIn(t, p.World, p.org, shown.Serial, "", ""), errs.NotFound)
			key, revoked := map[string]string{"file": shown.Key, "serial": certificates.AnyKey}[by]
			if revoked {
				require.OK(t, revokeIn(t, p.World, p.org, shown.Serial, key, ""))
			}

			who, err := ca.PrincipalOf(renewed)
			require.OK(t, err)
			require.OK(t, p.Certificates.Readmit(t.Context(), who, renewed, time.Now().Add(time.Hour), p.CA.Adopt))
			_, connect := p.Verifier.Verify(t.Context(), iamtest.CertLogin(p.org, "t:d", renewed))
			_, renew := p.renews(t, renewed, iamtest.NewCSR(t))
			if (connect != nil) != revoked || (renew != nil) != revoked {
				t.Errorf("it connects: %v; it renews: %v", connect, renew)
			}
		})
	}
}

func TestSerialAloneRevokesACertificateOfAnOwnCA(t *testing.T) {
	w := iamtest.Plants(t)
	f := iamtest.NewFactory(t, w)
	f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 9})
	used, unseen := f.Named("ann"), f.Named("bob")
	open := w.SignsIn(t, iamtest.Showing(used), "user:plant1:ann")
	iamtest.WantCode(t, revokeIn(t, w, "plant1", "", "", ca.Fingerprint(used)), errs.NotFound)

	require.OK(t, revokeIn(t, w, "plant1", certificates.SerialOf(unseen), certificates.AnyKey, ""))
	w.SignsIn(t, iamtest.Showing(unseen), "")
	w.SignsIn(t, iamtest.Showing(used), "user:plant1:ann")

	require.OK(t, revokeIn(t, w, "plant1", certificates.SerialOf(used), certificates.AnyKey, ""))
	_, err := w.Verifier.Renew(t.Context(), open.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated)
}

func TestSerialOfTwoOwnCAs(t *testing.T) {
	w := iamtest.Plants(t)
	first, second := iamtest.NewFactory(t, w), iamtest.NewFactory(t, w)
	for _, f := range []*iamtest.Factory{first, second} {
		f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 9})
	}
	ann, bob, cat := first.Named("ann"), second.Named("bob"), second.Named("cat")
	serial := certificates.SerialOf(ann) // and bob's
	revoke := func(by *iamtest.Factory) error {
		scope := ca.Scope{Org: "plant1", Serial: serial, Authority: hex.EncodeToString(by.Cert.SubjectKeyId)}
		return iamtest.Second(w.Certificates.Revoke(t.Context(), w.Admin, certificates.Revocation{Scope: scope, Reason: "cessation"}))
	}
	w.SignsIn(t, iamtest.Showing(ann), "user:plant1:ann")
	w.SignsIn(t, iamtest.Showing(cat), "user:plant1:cat")
	require.OK(t, revokeIn(t, w, "plant1", serial, "", ""))
	require.OK(t, revoke(first))

	// Ann's revocation does not pass for that of Bob, who has not been seen.
	iamtest.WantCode(t, revokeIn(t, w, "plant1", serial, "", ""), errs.Conflict)
	iamtest.WantCode(t, revoke(second), errs.NotFound)

	// Nor does it hit him when it is repeated.
	w.SignsIn(t, iamtest.Showing(bob), "user:plant1:bob")
	iamtest.WantCode(t, revokeIn(t, w, "plant1", serial, "", ""), errs.Conflict)
	w.SignsIn(t, iamtest.Showing(bob), "user:plant1:bob")
	require.OK(t, revoke(second))
	w.SignsIn(t, iamtest.Showing(bob), "")
}

func TestOwnCAUsesASerialOfOurs(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	ours := w.Enrolled(t, org)
	theirs := iamtest.NewFactory(t, w).Sign(&x509.Certificate{SerialNumber: ours.SerialNumber, Subject: pkix.Name{CommonName: "ann"}})
	outside := certificates.Outside{Shown: certificates.ShownOf(theirs), Org: org, Ends: theirs.NotAfter}
	require.OK(t, certificates.RecordOutside(t.Context(), w.Certificates, outside))
	iamtest.WantCode(t, revokeIn(t, w, org, outside.Serial, "", ""), errs.Conflict)

	require.OK(t, revokeIn(t, w, org, outside.Serial, outside.Key, ""))
	w.SignsIn(t, iamtest.CertLogin(org, "t:d", ours), "device:"+string(org)+":t:d")
	if _, err := certificates.CheckOutside(t.Context(), w.Certificates, outside); err == nil {
		t.Error("the certificate that was named is still valid")
	}
	require.OK(t, revokeIn(t, w, org, outside.Serial, certificates.ShownOf(ours).Key, ""))
	w.SignsIn(t, iamtest.CertLogin(org, "t:d", ours), "")
}
