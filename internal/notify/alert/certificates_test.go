package alert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// Devices that should have renewed are told of before their certificates end, and
// once.
func TestLateRenewals(t *testing.T) {
	w := newWorld(t, nil)
	ctx := t.Context()
	_, err := w.Registry.Devices.CreateDeviceType(ctx, w.admin, records.DeviceType{Org: w.org, ID: "pump"})
	must(t, err)
	_, token, err := w.Registry.Enrolment.CreateBatch(ctx, w.admin, enrolment.Batch{Org: w.org, Types: []string{"pump"}, Most: 2}, 0)
	must(t, err)
	for _, id := range []string{"p-1", "p-2"} {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		must(t, err)
		csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
		must(t, err)
		_, err = w.Registry.Enrolment.Enrol(ctx, token, records.DeviceName{Type: "pump", ID: id}, csr, "")
		must(t, err)
	}
	var since time.Time
	look := func(want int) []Alert {
		t.Helper()
		since, err = w.raiseLate(ctx, since)
		must(t, err)
		must(t, w.Recheck(ctx, w.stillLate, "certificate.ending", "certificate.lockout"))
		all, err := w.Alerts(ctx, w.admin, w.org, Open, "", 10)
		must(t, err)
		if len(all) != want {
			t.Fatalf("%d alerts, want %d: %+v", len(all), want, all)
		}
		return all
	}
	look(0)
	w.move(21 * time.Hour)
	a := look(1)[0]
	if a.Rule != "certificate.ending" || a.Subject != "type:pump" || !strings.HasPrefix(a.Summary, "2 devices of this type, p-1 among them") {
		t.Errorf("%+v", a)
	}
	w.move(2 * time.Hour) // the same alert would be a new one by now
	look(1)
	w.move(46 * 24 * time.Hour)
	if a := look(2)[0]; a.Rule != "certificate.lockout" || !strings.Contains(a.Summary, "p-1 among them, need new enrolment tokens") {
		t.Errorf("%+v", a)
	}
	w.move(100 * 24 * time.Hour) // being locked out is no all-clear
	look(2)
	w.exec(t, `UPDATE device SET disabled = TRUE`)
	look(0)
}
