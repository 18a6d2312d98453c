package certificates_test

import (
	"crypto/x509"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// registerThing creates the device t:id, and registers a certificate for it by its fingerprint.
func registerThing(t *testing.T, w *iamtest.World, org auth.OrgID, id string, cert *x509.Certificate) {
	t.Helper()
	w.NewDevice(t, records.Device{Org: org, Type: "t", ID: id})
	require.OK(t, registerFor(t, w, org, id, cert))
}

func registerFor(t *testing.T, w *iamtest.World, org auth.OrgID, id string, cert *x509.Certificate) error {
	x := certificates.Registration{Device: records.DeviceName{Type: "t", ID: id}, Fingerprint: ca.Fingerprint(cert)}
	_, err := w.Certificates.Register(t.Context(), w.Admin, org, []certificates.Registration{x})
	return err
}

// The default organisation plant1 registers the public certificates of plant2's clients, to no effect.
func TestRegistrationStaysInItsOrganisation(t *testing.T) {
	w := iamtest.Plants(t)
	w.NewType(t, "plant1", "t", records.ClassDevice)
	w.NewType(t, "plant2", "t", records.ClassDevice)
	amazon, own := iamtest.NewFactory(t, w), iamtest.NewFactory(t, w)
	own.AddTo("plant2", authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"t"}, Most: 9})
	cert, signed := amazon.Named("AWS IoT Certificate"), own.Named("signed")
	registerThing(t, w, "plant1", "a", cert)
	registerThing(t, w, "plant1", "b", signed)
	w.SignsIn(t, iamtest.Showing(signed), "device:plant2:t:signed")

	w.NamedUser(t, "plant2", "ann", "password-1")
	ann := auth.Credentials{ClientID: "any", Certificate: cert,
		HasUsername: true, Username: "plant2/ann", HasPassword: true, Password: secret.New("password-1")}
	w.SignsIn(t, ann, "user:plant2:ann")

	byHost := auth.Credentials{ClientID: macName, Certificate: cert, ServerName: "plant2.messaging.example.com"}
	w.SignsIn(t, byHost, "")
	registerThing(t, w, "plant2", macName, cert)
	_, err := w.Certificates.Revoke(t.Context(), w.Admin, certificates.Revocation{Scope: ca.Scope{Org: "plant1"}, Reason: "cessation"})
	require.OK(t, err)
	w.SignsIn(t, byHost, "device:plant2:t:"+macName)
	w.SignsIn(t, iamtest.Showing(signed), "device:plant2:t:signed")
	w.SignsIn(t, auth.Credentials{ClientID: "d:plant2:t:" + macName, Certificate: cert}, "device:plant2:t:"+macName)
	w.SignsIn(t, auth.Credentials{ClientID: "d:plant2:t:signed", Certificate: cert}, "")

	require.OK(t, w.Hostnames.SetDefaultOrg(t.Context(), w.Admin, ""))
	w.SignsIn(t, iamtest.Showing(cert), "")
}

// A certificate that imitates ours must not pass the handshake, after which its names would be believed.
func TestRegisteredImitation(t *testing.T) {
	w := iamtest.Plants(t)
	w.NewType(t, "plant1", "t", records.ClassDevice)
	cert := iamtest.NewFactory(t, w).Named("d:t:victim")
	cert.BasicConstraintsValid, cert.KeyUsage = true, x509.KeyUsageDigitalSignature
	cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	cert.URIs = []*url.URL{{Scheme: "keepmq", Host: "plant2.keepmq.internal", Path: "/d/t/victim"}}
	registerThing(t, w, "plant1", "a", cert)
	if passes, err := w.Certificates.IsRegistered(t.Context(), cert); passes || err != nil {
		t.Errorf("it passes: %v, %v", passes, err)
	}
}

func TestRevokeRegistered(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	w.NewType(t, "plant1", "t", records.ClassDevice)
	f := iamtest.NewFactory(t, w)
	bystander := f.Named("AWS IoT Certificate")
	registerThing(t, w, "plant1", "bystander", bystander)
	for _, id := range []string{"used:device", "new:device", "used:fingerprint", "new:fingerprint", "used:serial"} {
		cert := f.Named("AWS IoT Certificate")
		registerThing(t, w, "plant1", id, cert)
		state, by, _ := strings.Cut(id, ":")
		var open *auth.Grant
		if state == "used" {
			open = w.SignsIn(t, iamtest.Showing(cert), "device:plant1:t:"+id)
			_, err := w.Verifier.Renew(ctx, open.Ref())
			require.OK(t, err)
		}
		v := map[string]certificates.Revocation{
			"device":      {Scope: ca.Scope{Type: "t", Device: id}},
			"fingerprint": {Fingerprint: strings.ToUpper(ca.Fingerprint(cert))},
			"serial":      {Scope: ca.Scope{Serial: certificates.SerialOf(cert)}},
		}[by]
		v.Org, v.Reason = "plant1", "key-compromise"
		for _, n := range []int64{1, 0} {
			want := certificates.Hit{Certificates: n, Devices: n, Outside: n, Tokens: by == "device" || n == 1}
			if hit, err := w.Certificates.Revoke(ctx, w.Admin, v); err != nil || hit != want {
				t.Fatalf("%s: %+v, %v", id, hit, err)
			}
		}
		w.SignsIn(t, iamtest.Showing(cert), "")
		if open != nil {
			_, err := w.Verifier.Renew(ctx, open.Ref())
			iamtest.WantCode(t, err, errs.Unauthenticated)
		}
		require.OK(t, w.Devices.DeleteDevice(ctx, w.Admin, "plant1", "t", id))
		iamtest.WantCode(t, registerFor(t, w, "plant1", "bystander", cert), errs.Conflict)
	}

	// A certificate that was matched with the wrong thing can be moved.
	// https://github.com/yilmaznaslan/aws-iot-core-registering-things-in-bulk/issues/1
	open := w.SignsIn(t, iamtest.Showing(bystander), "device:plant1:t:bystander")
	w.NewDevice(t, records.Device{Org: "plant1", Type: "t", ID: "right"})
	iamtest.WantCode(t, registerFor(t, w, "plant1", "right", bystander), errs.Conflict)
	require.OK(t, w.Certificates.Unregister(ctx, w.Admin, "plant1", ca.Fingerprint(bystander)))
	require.OK(t, registerFor(t, w, "plant1", "right", bystander))
	_, err := w.Verifier.Renew(ctx, open.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated)
	w.SignsIn(t, iamtest.Showing(bystander), "device:plant1:t:right")

	bystander.NotAfter = bystander.NotBefore
	w.SignsIn(t, iamtest.Showing(bystander), "")
}
