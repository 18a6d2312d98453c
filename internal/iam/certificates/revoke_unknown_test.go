package certificates_test

import (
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
