package certificates_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// A party is somebody who acts as device "t:d", with certificates.
type party struct {
	*iamtest.World
	org auth.OrgID
}

func (p party) connects(t *testing.T, c *x509.Certificate) error {
	t.Helper()
	_, err := p.Verifier.Verify(t.Context(), iamtest.CertLogin(p.org, "t:d", c))
	return err
}

func (p party) renews(t *testing.T, c *x509.Certificate, csr []byte) (*x509.Certificate, error) {
	t.Helper()
	chain, err := p.Verifier.RenewCertificate(t.Context(), c, csr, "192.0.2.9")
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}

func (p party) mustRenew(t *testing.T, c *x509.Certificate, csr []byte) *x509.Certificate {
	t.Helper()
	next, err := p.renews(t, c, csr)
	iamtest.Check(t, err)
	return next
}

// release deletes the lock of a certificate's key.
func (p party) release(t *testing.T, c *x509.Certificate) {
	t.Helper()
	all, err := p.Locks.Locks(t.Context(), p.Admin, p.org)
	iamtest.Check(t, err)
	for _, l := range all {
		if l.Kind == records.LockKey && l.Target == certificates.KeyOf(c.RawSubjectPublicKeyInfo) {
			iamtest.Check(t, p.Locks.DeleteLock(t.Context(), p.Admin, p.org, l.ID))
			return
		}
	}
	t.Fatalf("the key is not locked: %+v", all)
}

// age makes all certificates of the device as old as if that much time had passed.
func (p party) age(t *testing.T, d time.Duration) {
	t.Helper()
	iamtest.Check(t, p.Exec(t, fmt.Sprintf(`UPDATE device_certificate SET issued_at = issued_at - %d, not_after = not_after - %[1]d, late_at = late_at - %[1]d`, d.Microseconds())))
}

func newParty(t *testing.T) party {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	return party{w, org}
}

// Who copied a device's key and renews with it is found out, whoever of the two
// comes first. Both are out, until the owner says who is the device.
func TestCloneRenews(t *testing.T) {
	for _, released := range []string{"the first", "the second"} {
		t.Run(released+" is the device", func(t *testing.T) {
			p := newParty(t)
			old := p.Enrolled(t, p.org)
			iamtest.Check(t, p.connects(t, old))
			first := p.mustRenew(t, old, iamtest.NewCSR(t))
			iamtest.Check(t, p.connects(t, first))
			first = p.mustRenew(t, first, iamtest.NewCSR(t)) // it has moved on, and not connected since
			_, err := p.renews(t, old, iamtest.NewCSR(t))
			iamtest.WantCode(t, err, errs.Denied)
			for name, c := range map[string]*x509.Certificate{"first": first, "second": old} {
				err := p.connects(t, c)
				iamtest.WantCode(t, err, errs.Denied)
				if !strings.Contains(errs.Message(err), "locked") {
					t.Errorf("%s: %v", name, err)
				}
				_, err = p.renews(t, c, iamtest.NewCSR(t))
				iamtest.WantCode(t, err, errs.Denied)
			}
			if !strings.Contains(strings.Join(p.Records(t), " "), "certificate.cloned") {
				t.Error("it is not on the record")
			}
			device, thief := first, old
			if released == "the second" {
				device, thief = old, first
			}
			p.release(t, device)
			iamtest.Check(t, p.connects(t, device))
			iamtest.WantCode(t, p.connects(t, thief), errs.Denied)
			for range 3 { // and it goes on as if nothing had been
				device = p.mustRenew(t, device, iamtest.NewCSR(t))
				iamtest.Check(t, p.connects(t, device))
			}
			iamtest.WantCode(t, p.connects(t, thief), errs.Denied)
		})
	}
}

// Two who renewed before either connected are found out when the second one does.
func TestCloneConnects(t *testing.T) {
	p := newParty(t)
	old := p.Enrolled(t, p.org)
	one, two := p.mustRenew(t, old, iamtest.NewCSR(t)), p.mustRenew(t, old, iamtest.NewCSR(t))
	iamtest.Check(t, p.connects(t, one))
	iamtest.WantCode(t, p.connects(t, two), errs.Denied)
	iamtest.WantCode(t, p.connects(t, one), errs.Denied)
	iamtest.WantCode(t, p.connects(t, old), errs.Unauthenticated) // either may have it
	p.release(t, two)
	iamtest.Check(t, p.connects(t, two))
	iamtest.Check(t, p.connects(t, p.mustRenew(t, two, iamtest.NewCSR(t))))
	iamtest.WantCode(t, p.connects(t, one), errs.Denied)
}

// An answer that got lost makes nobody a clone: whether the device asks again with
// the key it made for it, or with the key that it has always had, or has lost the new
// key before it was ever used.
func TestLostAnswerIsNoClone(t *testing.T) {
	p := newParty(t)
	c := p.Enrolled(t, p.org)
	for range 3 {
		csr := iamtest.NewCSR(t)
		p.mustRenew(t, c, csr)               // lost
		p.mustRenew(t, c, iamtest.NewCSR(t)) // lost, with its key
		next := p.mustRenew(t, c, csr)
		iamtest.Check(t, p.connects(t, next))
		iamtest.Check(t, p.connects(t, c)) // it crashed before it had noted the new one
		next = p.mustRenew(t, c, csr)
		iamtest.Check(t, p.connects(t, next))
		c = next
	}
	if n := p.Count(t, "lockout"); n != 0 {
		t.Errorf("%d locks", n)
	}
	// One that keeps its key.
	k := newParty(t)
	csr := iamtest.NewCSR(t)
	chain, err := k.Enrolment.Enrol(t.Context(), k.NewEnrolment(t, k.org, "t", "d"), records.DeviceName{}, csr, "")
	iamtest.Check(t, err)
	c = chain[0]
	for range 3 {
		next := k.mustRenew(t, c, csr)
		iamtest.Check(t, k.connects(t, next))
		next = k.mustRenew(t, c, csr)
		iamtest.Check(t, k.connects(t, next))
		k.mustRenew(t, c, iamtest.NewCSR(t)) // and then does not
		c = next
	}
	if n := k.Count(t, "lockout"); n != 0 {
		t.Errorf("%d locks", n)
	}
}

// A new enrolment begins a new line: the owner has given the device another key.
func TestEnrollingAgainIsNoClone(t *testing.T) {
	p := newParty(t)
	for range 3 {
		iamtest.Check(t, p.connects(t, p.Enrolled(t, p.org)))
	}
}

// A check that cannot be made is a refusal.
func TestCloneCheckFails(t *testing.T) {
	p := newParty(t)
	c := p.Enrolled(t, p.org)
	p.DB.Fail(iamtest.ErrDisk)
	iamtest.WantCode(t, p.connects(t, c), errs.Unavailable)
	p.DB.Fail(nil)
	iamtest.Check(t, p.connects(t, c))
}

// A device that was away for long renews the certificate that has ended, as long and
// as often as its organisation lets it, and a new token begins the count anew.
func TestRecovery(t *testing.T) {
	p := newParty(t)
	policy := certificates.RecoveryPolicy{Days: 3, Times: 2}
	iamtest.Check(t, p.Certificates.SetRecovery(t.Context(), p.Admin, p.org, policy))
	got, err := p.Certificates.Recovery(t.Context(), p.Admin, p.org)
	iamtest.Check(t, err)
	if got != policy {
		t.Errorf("%+v", got)
	}
	away := func(d time.Duration) { p.age(t, 24*time.Hour+d) }
	c := p.Enrolled(t, p.org)
	for range policy.Times {
		away(2 * 24 * time.Hour)
		iamtest.WantCode(t, p.connects(t, c), errs.Unauthenticated)
		csr := iamtest.NewCSR(t)
		p.mustRenew(t, c, csr) // the answer got lost; it does not count twice
		next := p.mustRenew(t, c, csr)
		iamtest.Check(t, p.connects(t, next))
		c = p.mustRenew(t, next, iamtest.NewCSR(t))
	}
	away(time.Minute)
	_, err = p.renews(t, c, iamtest.NewCSR(t))
	iamtest.WantCode(t, err, errs.Denied)
	if !strings.Contains(errs.Message(err), "2 times") {
		t.Error(err)
	}
	c = p.Enrolled(t, p.org)
	away(3 * 24 * time.Hour)
	_, err = p.renews(t, c, iamtest.NewCSR(t))
	iamtest.WantCode(t, err, errs.Denied)
	if !strings.Contains(errs.Message(err), "3 days") {
		t.Error(err)
	}
	c = p.Enrolled(t, p.org)
	away(time.Minute)
	iamtest.Check(t, p.CA.Revoke(t.Context(), c.SerialNumber, devices.ReasonUnspecified))
	_, err = p.renews(t, c, iamtest.NewCSR(t))
	iamtest.WantCode(t, err, errs.Unauthenticated)
	iamtest.WantCode(t, p.Certificates.SetRecovery(t.Context(), p.Admin, p.org, certificates.RecoveryPolicy{Days: certificates.MaxRecoveryDays + 1}), errs.Invalid)
}

// A copy of a certificate that has ended is found out, too.
func TestCloneRecovers(t *testing.T) {
	p := newParty(t)
	old := p.Enrolled(t, p.org)
	iamtest.Check(t, p.connects(t, old))
	c := p.mustRenew(t, old, iamtest.NewCSR(t))
	iamtest.Check(t, p.connects(t, c))
	p.age(t, 25*time.Hour)
	_, err := p.renews(t, old, iamtest.NewCSR(t))
	iamtest.WantCode(t, err, errs.Denied)
	if !strings.Contains(errs.Message(err), "copy") {
		t.Error(err)
	}
}

// Who should have renewed and has not is told of once, and listed with the reason.
func TestEndingCertificates(t *testing.T) {
	p := newParty(t)
	ctx := t.Context()
	c := p.Enrolled(t, p.org)
	from := p.Core().Now().Add(-2 * time.Hour)
	late := func(since time.Time) []certificates.Lateness {
		t.Helper()
		all, err := p.Certificates.Late(ctx, since, p.Core().Now())
		iamtest.Check(t, err)
		return all
	}
	if all := late(from); len(all) != 0 {
		t.Errorf("late at once: %+v", all)
	}
	p.age(t, 21*time.Hour)
	all := late(from)
	if len(all) != 1 || all[0].Org != p.org || all[0].Type != "t" || all[0].Devices != 1 || all[0].First != "d" {
		t.Errorf("late after 21 hours: %+v", all)
	}
	if again := late(p.Core().Now()); len(again) != 0 {
		t.Errorf("told twice: %+v", again)
	}
	_, err := p.Locks.CreateLock(ctx, p.Admin, records.Lock{Org: p.org, Kind: records.LockPrincipal, Target: "device:t:d", Reason: "in repair"})
	iamtest.Check(t, err)
	_, err = p.renews(t, c, iamtest.NewCSR(t))
	iamtest.WantCode(t, err, errs.Denied)
	ending := func(within time.Duration) []certificates.Ending {
		t.Helper()
		all, _, err := p.Certificates.EndingCertificates(ctx, p.Admin, p.org, certificates.EndingFilter{Within: within}, iam.Page{})
		iamtest.Check(t, err)
		return all
	}
	if got := ending(6 * time.Hour); len(got) != 1 || got[0].Device != (records.DeviceName{Type: "t", ID: "d"}) || !strings.Contains(got[0].Refused, "in repair") {
		t.Errorf("ending: %+v", got)
	}
	standing := func() certificates.CertificateStanding {
		t.Helper()
		all, err := p.Certificates.CertificateStandings(ctx, p.Admin, p.org)
		iamtest.Check(t, err)
		totals, err := p.Certificates.CertificateTotals(ctx)
		iamtest.Check(t, err)
		if s := all[0]; len(all) != 1 || totals.Good != s.Good || totals.Late != s.Late || totals.Ended != s.Ended || totals.Refused != 1 {
			t.Errorf("%+v, in total %+v", all, totals)
		}
		return all[0]
	}
	if got := standing(); got != (certificates.CertificateStanding{Type: "t", Good: 1, Late: 1}) {
		t.Errorf("how they stand: %+v", got)
	}
	if got, _, err := p.Certificates.EndingCertificates(ctx, p.Admin, p.org, certificates.EndingFilter{Within: ca.MaxTTL, Late: true}, iam.Page{}); err != nil || len(got) != 1 {
		t.Errorf("late: %+v, %v", got, err)
	}
	if got := ending(time.Hour); len(got) != 0 {
		t.Errorf("ending within an hour: %+v", got)
	}
	locks, err := p.Locks.Locks(ctx, p.Admin, p.org)
	iamtest.Check(t, err)
	iamtest.Check(t, p.Locks.DeleteLock(ctx, p.Admin, p.org, locks[0].ID))
	p.Enrolled(t, p.org)
	if got := ending(6 * time.Hour); len(got) != 0 || len(late(from)) != 0 {
		t.Errorf("it has another one: %+v", got)
	}
	p.Clock.Move(certificates.TotalsFor)
	if got := standing(); got != (certificates.CertificateStanding{Type: "t", Good: 1}) {
		t.Errorf("how they stand now: %+v", got)
	}
	p.Clock.Move(25 * time.Hour)
	if got := standing(); got != (certificates.CertificateStanding{Type: "t", Ended: 1}) {
		t.Errorf("how they stand a day later: %+v", got)
	}
}
