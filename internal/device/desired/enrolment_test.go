package desired

import (
	"crypto/x509"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func (f *fixture) principalOf7() auth.Principal {
	return auth.Principal{Org: f.org, Kind: auth.Device, ID: "pump:7"}
}

// enrol returns the certificate of a new enrolment of pump:7.
func (f *fixture) enrol() *x509.Certificate {
	f.t.Helper()
	token, err := f.registry.Enrolment.CreateEnrolment(f.t.Context(), f.admin, f.org, "pump", "7", 0)
	require.OK(f.t, err)
	chain, err := f.registry.Enrolment.Enrol(f.t.Context(), token, records.DeviceName{}, iamtest.NewCSR(f.t), "192.0.2.1")
	require.OK(f.t, err)
	return chain[0]
}

// present notes a connection of pump:7 with a certificate, which the fixture's broker does not ask for.
func (f *fixture) present(c *x509.Certificate) {
	f.t.Helper()
	key := certificates.KeyOf(c.RawSubjectPublicKeyInfo)
	require.OK(f.t, certificates.NotePresented(f.t.Context(), f.registry.Certificates, f.principalOf7(), certificates.SerialOf(c), key))
}

func (f *fixture) renew(c *x509.Certificate) *x509.Certificate {
	f.t.Helper()
	chain, err := f.registry.Verifier.RenewCertificate(f.t.Context(), c, iamtest.NewCSR(f.t), "192.0.2.1")
	require.OK(f.t, err)
	f.present(chain[0])
	return chain[0]
}

func TestNewHardwareGetsItsDesiredState(t *testing.T) {
	f := start(t, nil)
	old := f.enrol()
	f.present(old)
	f.set(`{"period":900,"wifi":{"ssid":"Plant"}}`)
	const all = `{"mode":"eco","period":900,"wifi":{"ssid":"Plant"}}`
	f.dial(f.loginOf("7")).sends(reported, all)
	f.lagsIn(`{}`)

	// None of these says that the hardware has changed.
	f.renew(old)
	token, err := f.registry.Credentials.RotateToken(t.Context(), f.admin, f.principalOf7(), credentials.Rotation{})
	require.OK(t, err)
	f.tokens["7"] = token
	spare := f.enrol()
	f.lagsIn(`{}`)

	f.present(spare)
	if state := f.lagsIn(`{"period":900,"wifi":{"ssid":"Plant"}}`); !strings.Contains(state.Warning, "enrolled again") {
		t.Errorf("the warning is %q", state.Warning)
	}
	f.has(2, all)
	if got := f.lagging(f.admin, Filter{}, 0); got != "7[period wifi.ssid]" {
		t.Errorf("the list has %q", got)
	}

	// The evidence outlasts the first certificate.
	f.renew(spare)
	ctx := store.ForAll(t.Context())
	require.OK(t, f.db.Update(ctx, func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `DELETE FROM device_certificate WHERE generation = 1`)
	}))
	device := f.dial(f.loginOf("7"), delta)
	device.gets(delta, `{"version":2,"state":{"period":900,"wifi":{"ssid":"Plant"}}}`)
	device.gets(delta, `{"version":3,"state":{"period":900,"wifi":{"ssid":"Plant"}}}`) // for hardware that remembers version 2
	device.sends(reported, `{"period":900}`)
	f.lagsIn(`{"wifi":{"ssid":"Plant"}}`)
	device.sends(reported, `{"wifi":{"ssid":"Plant"}}`)
	f.lagsIn(`{}`)

	f.set(`{"mode":"eco"}`) // only the old hardware has reported it
	f.lagsIn(`{"mode":"eco"}`)
}

func TestNewHardwareGetsItsNamedShadows(t *testing.T) {
	f := start(t, &mapping.Mapping{AWSShadow: true})
	const wifi = shadow + "name/wifi/"
	report := func(device peer) {
		t.Helper()
		device.sends(wifi+"update", `{"state":{"reported":{"ssid":"Plant"}}}`)
		state, err := f.GetShadow(t.Context(), f.admin, Shadow{f.pump("7"), "wifi"})
		if err != nil || len(state.Delta) > 0 {
			t.Fatalf("the shadow lags in %s: %v", state.Delta.JSON(), err)
		}
	}
	f.present(f.enrol())
	f.setNamed("wifi", `{"ssid":"Plant"}`)
	report(f.dial(f.loginOf("7")))

	f.present(f.enrol())
	device := f.dial(f.loginOf("7"), wifi+"update/delta")
	device.gets(wifi+"update/delta", `"state":{"ssid":"Plant"}`)
	report(device)
}
