package registry

import (
	"crypto/x509"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// registerThing creates the device t:id, and registers a certificate for it by its fingerprint.
func (w *world) registerThing(t *testing.T, org auth.OrgID, id string, cert *x509.Certificate) {
	t.Helper()
	w.newDevice(t, records.Device{Org: org, Type: "t", ID: id})
	check(t, w.registerFor(t, org, id, cert))
}

func (w *world) registerFor(t *testing.T, org auth.OrgID, id string, cert *x509.Certificate) error {
	x := certificates.Registration{Device: records.DeviceName{Type: "t", ID: id}, Fingerprint: ca.Fingerprint(cert)}
	_, err := w.Certificates.Register(t.Context(), w.admin, org, []certificates.Registration{x})
	return err
}

// The default organisation plant1 registers the public certificates of plant2's clients, to no effect.
func TestRegistrationStaysInItsOrganisation(t *testing.T) {
	w := plants(t)
	w.newType(t, "plant1", "t", records.ClassDevice)
	w.newType(t, "plant2", "t", records.ClassDevice)
	amazon, own := newFactory(t, w), newFactory(t, w)
	own.brings("plant2", authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"t"}, Most: 9})
	cert, signed := amazon.named("AWS IoT Certificate"), own.named("signed")
	w.registerThing(t, "plant1", "a", cert)
	w.registerThing(t, "plant1", "b", signed)
	w.signsIn(t, showing(signed), "device:plant2:t:signed")

	w.namedUser(t, "plant2", "ann", "password-1")
	ann := auth.Credentials{ClientID: "any", Certificate: cert,
		HasUsername: true, Username: "plant2/ann", HasPassword: true, Password: secret.New("password-1")}
	w.signsIn(t, ann, "user:plant2:ann")

	byHost := auth.Credentials{ClientID: macName, Certificate: cert, ServerName: "plant2.messaging.example.com"}
	w.signsIn(t, byHost, "")
	w.registerThing(t, "plant2", macName, cert)
	_, err := w.Certificates.Revoke(t.Context(), w.admin, certificates.Revocation{Scope: ca.Scope{Org: "plant1"}, Reason: "cessation"})
	check(t, err)
	w.signsIn(t, byHost, "device:plant2:t:"+macName)
	w.signsIn(t, showing(signed), "device:plant2:t:signed")
	w.signsIn(t, auth.Credentials{ClientID: "d:plant2:t:" + macName, Certificate: cert}, "device:plant2:t:"+macName)
	w.signsIn(t, auth.Credentials{ClientID: "d:plant2:t:signed", Certificate: cert}, "")

	check(t, w.Hostnames.SetDefaultOrg(t.Context(), w.admin, ""))
	w.signsIn(t, showing(cert), "")
}

// A certificate that imitates ours must not pass the handshake, after which its names would be believed.
func TestRegisteredImitation(t *testing.T) {
	w := plants(t)
	w.newType(t, "plant1", "t", records.ClassDevice)
	cert := newFactory(t, w).named("d:t:victim")
	cert.BasicConstraintsValid, cert.KeyUsage = true, x509.KeyUsageDigitalSignature
	cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	cert.URIs = []*url.URL{{Scheme: "keepmq", Host: "plant2.keepmq.internal", Path: "/d/t/victim"}}
	w.registerThing(t, "plant1", "a", cert)
	if passes, err := w.Certificates.IsRegistered(t.Context(), cert); passes || err != nil {
		t.Errorf("it passes: %v, %v", passes, err)
	}
}

func TestRevokeRegistered(t *testing.T) {
	w, ctx := plants(t), t.Context()
	w.newType(t, "plant1", "t", records.ClassDevice)
	f := newFactory(t, w)
	bystander := f.named("AWS IoT Certificate")
	w.registerThing(t, "plant1", "bystander", bystander)
	for _, id := range []string{"used:device", "new:device", "used:fingerprint", "new:fingerprint", "used:serial"} {
		cert := f.named("AWS IoT Certificate")
		w.registerThing(t, "plant1", id, cert)
		state, by, _ := strings.Cut(id, ":")
		var open *auth.Grant
		if state == "used" {
			open = w.signsIn(t, showing(cert), "device:plant1:t:"+id)
			_, err := w.Verifier.Renew(ctx, open.Ref())
			check(t, err)
		}
		v := map[string]certificates.Revocation{
			"device":      {Scope: ca.Scope{Type: "t", Device: id}},
			"fingerprint": {Fingerprint: strings.ToUpper(ca.Fingerprint(cert))},
			"serial":      {Scope: ca.Scope{Serial: certificates.SerialOf(cert)}},
		}[by]
		v.Org, v.Reason = "plant1", "key-compromise"
		for _, n := range []int64{1, 0} {
			if hit, err := w.Certificates.Revoke(ctx, w.admin, v); err != nil || hit != (certificates.Hit{Certificates: n, Devices: n, Outside: n}) {
				t.Fatalf("%s: %+v, %v", id, hit, err)
			}
		}
		w.signsIn(t, showing(cert), "")
		if open != nil {
			_, err := w.Verifier.Renew(ctx, open.Ref())
			wantCode(t, err, errs.Unauthenticated)
		}
		check(t, w.Devices.DeleteDevice(ctx, w.admin, "plant1", "t", id))
		wantCode(t, w.registerFor(t, "plant1", "bystander", cert), errs.Conflict)
	}

	// A certificate that was matched with the wrong thing can be moved.
	// https://github.com/yilmaznaslan/aws-iot-core-registering-things-in-bulk/issues/1
	open := w.signsIn(t, showing(bystander), "device:plant1:t:bystander")
	w.newDevice(t, records.Device{Org: "plant1", Type: "t", ID: "right"})
	wantCode(t, w.registerFor(t, "plant1", "right", bystander), errs.Conflict)
	check(t, w.Certificates.Unregister(ctx, w.admin, "plant1", ca.Fingerprint(bystander)))
	check(t, w.registerFor(t, "plant1", "right", bystander))
	_, err := w.Verifier.Renew(ctx, open.Ref())
	wantCode(t, err, errs.Unauthenticated)
	w.signsIn(t, showing(bystander), "device:plant1:t:right")

	bystander.NotAfter = bystander.NotBefore
	w.signsIn(t, showing(bystander), "")
}
