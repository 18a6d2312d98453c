package certificates_test

import (
	"crypto/x509"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/registry"
)

func TestNewHardwareEndsTheOldAtItsFirstUse(t *testing.T) {
	t.Parallel()
	p, ctx := newParty(t), t.Context()
	token, key := p.NewEnrolment(t, p.org, "t", "d"), iamtest.NewCSR(t)
	old := require.Value(p.Enrolment.Enrol(ctx, token, records.DeviceName{}, key, ""))[0]
	p.Clock.Move(time.Second)
	fresh := p.Enrolled(t, p.org)
	p.Clock.Move(time.Second)

	// The old hardware goes on, and even renews, while the new one is on its way.
	require.OK(t, p.connects(t, old))
	renewed := p.mustRenew(t, old, key)
	connection := require.Value(p.Verifier.Verify(ctx, iamtest.CertLogin(p.org, "t:d", renewed)))

	require.OK(t, p.connects(t, fresh))
	for what, err := range map[string]error{
		"first certificate":   p.connects(t, old),
		"renewed certificate": p.connects(t, renewed),
		"connection":          iamtest.Second(p.Verifier.Renew(ctx, connection.Ref())),
		"renewal":             iamtest.Second(p.renews(t, renewed, key)),
		"enrolment token":     iamtest.Second(p.Enrolment.Enrol(ctx, token, records.DeviceName{}, key, "")),
	} {
		if err == nil {
			t.Errorf("the old hardware's %s still works", what)
		}
	}
	if !require.Value(p.CA.Revoked(ctx, renewed.SerialNumber)) || !slices.Contains(p.Records(t), "certificate.revoke") {
		t.Error("the authority or the audit log does not know of it")
	}
	require.OK(t, p.connects(t, p.mustRenew(t, fresh, iamtest.NewCSR(t))))
}

// Earlier releases left a replaced computer's certificates valid.
// Compare https://github.com/thingsboard/thingsboard-client-sdk/issues/157.
func TestReplacedComputerRaisesAnAlert(t *testing.T) {
	p := newParty(t)
	alerts := 0
	p.Registry = registry.New(registry.Config{DB: p.DB, Ring: p.Ring, Issuer: p.CA, Now: p.Clock.Now, Log: p.Core().Log,
		Refused: func(n refusals.NotedRefusal) {
			if n.Class == refusals.RefusedSuperseded {
				alerts++
			}
		}})
	renew := func(c *x509.Certificate) *x509.Certificate {
		c = p.mustRenew(t, c, iamtest.NewCSR(t))
		require.OK(t, p.connects(t, c))
		return c
	}
	old := renew(p.Enrolled(t, p.org))
	fresh := p.Enrolled(t, p.org)
	const use = `UPDATE device_certificate SET used_at = %d WHERE serial = '%s'`
	require.OK(t, p.Exec(t, fmt.Sprintf(use, p.Clock.Now().UnixMicro(), certificates.SerialOf(fresh))))
	renew(renew(fresh))
	if alerts != 0 {
		t.Fatalf("%d alerts while the old computer is off", alerts)
	}
	renew(old)
	if alerts != 1 {
		t.Errorf("%d alerts after the old computer has renewed", alerts)
	}
	require.OK(t, p.Refusals.RecordRefusals(t.Context(), true))
	if slices.Contains(p.Records(t), "refuse.superseded") {
		t.Error("the audit log has a refusal that did not happen")
	}
}
