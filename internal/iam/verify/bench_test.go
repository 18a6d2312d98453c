package verify_test

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func BenchmarkVerify(b *testing.B) {
	s := iamtest.NewScene(b)
	for _, tc := range []struct {
		name  string
		c     auth.Credentials
		cold  bool
		allow bool
	}{
		{"device remembered", iamtest.DeviceLogin(s.IoT, "t:d", s.Device), false, true},
		{"device from store", iamtest.DeviceLogin(s.IoT, "t:d", s.Device), true, true},
		{"wrong token", iamtest.DeviceLogin(s.IoT, "t:d", s.TwinDevice), false, false},
		{"unknown device", iamtest.DeviceLogin(s.IoT, "t:nope", s.Device), false, false},
		{"application remembered", iamtest.ApplicationLogin(s.Application, s.ApplicationToken), false, true},
		{"certificate", iamtest.CertLogin(s.IoT, "t:d", s.Certificate), false, true},
		{"person", iamtest.Login("a:"+string(s.IoT)+":x", verify.UserAccessToken, s.Session), false, true},
	} {
		b.Run(tc.name, func(b *testing.B) {
			for b.Loop() {
				if tc.cold {
					s.Core().Forget(iam.Effect{Everyone: true})
				}
				if _, err := s.Verifier.Verify(b.Context(), tc.c); (err == nil) != tc.allow {
					b.Fatal(err)
				}
			}
		})
	}
}

// A page of devices costs the same at the beginning and at the end of many.
func BenchmarkDevices(b *testing.B) {
	w := iamtest.NewWorld(b)
	org := w.NewOrg(b, records.ProfileIoT2)
	w.NewType(b, org, "t", records.ClassDevice)
	const n = 3000
	for i := range n {
		w.NewDevice(b, records.Device{Org: org, Type: "t", ID: fmt.Sprintf("d%05d", i)})
	}
	for _, at := range []string{"d00000", "d02500"} {
		b.Run(at, func(b *testing.B) {
			for b.Loop() {
				list, _, err := w.Devices.Devices(b.Context(), w.Admin, org, devices.DeviceFilter{Prefix: "d"}, iam.Page{Limit: 50, After: iam.Cursor("device", "t", at)})
				if err != nil || len(list) != 50 {
					b.Fatal(len(list), err)
				}
			}
		})
	}
}

// What is done with one device, or with one member, costs the same in an
// organisation of a thousand devices and of a million.
func BenchmarkFleet(b *testing.B) {
	for _, n := range []int{1_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprintf("%d", n), func(b *testing.B) { benchmarkFleet(b, n) })
	}
}

func benchmarkFleet(b *testing.B, n int) {
	w := iamtest.NewWorld(b)
	ctx := b.Context()
	org := w.NewOrg(b, records.ProfileIoT2)
	w.NewType(b, org, "t", records.ClassDevice)
	iamtest.Check(b, w.DB.DB.Update(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		const q = `INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at) VALUES ($1, 't', $2, $2, 'Device', $3, 1, 1)`
		for i := range n {
			if _, err := tx.ExecContext(ctx, q, org, fmt.Sprintf("d%07d", i), make([]byte, tokens.StoredLength)); err != nil {
				return err
			}
		}
		return nil
	}))
	id := fmt.Sprintf("real-in-%d", n)
	token := w.NewDevice(b, records.Device{Org: org, Type: "t", ID: id})
	w.NewPerson(b, "ann")
	w.Join(b, org, "ann", "auditor")
	middle := iam.Cursor("device", "t", fmt.Sprintf("d%07d", n/2))
	roles := []string{"auditor", "member"}
	for name, do := range map[string]func(i int) error{
		"page": func(int) error {
			return iamtest.Third(w.Devices.Devices(ctx, w.Admin, org, devices.DeviceFilter{}, iam.Page{Limit: 100, After: middle}))
		},
		"prefix": func(int) error {
			return iamtest.Third(w.Devices.Devices(ctx, w.Admin, org, devices.DeviceFilter{Prefix: "d0000"}, iam.Page{Limit: 100}))
		},
		"lookup": func(int) error { return iamtest.Second(w.Devices.Device(ctx, w.Admin, org, "t", id)) },
		"connect": func(int) error {
			w.Core().Forget(iam.Effect{Everyone: true})
			return iamtest.Second(w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:"+id, token)))
		},
		"role": func(i int) error {
			return iamtest.Second(w.Members.SetMember(ctx, w.Admin, org, "ann", members.MemberChange{Role: &roles[i%2]}))
		},
	} {
		b.Run(name, func(b *testing.B) {
			i := 0
			for b.Loop() {
				i++
				iamtest.Check(b, do(i))
			}
		})
	}
}

// BenchmarkRenew is all that the server does for one renewal but TLS: check, sign,
// and put on the record. The processor time is that of the whole process.
func BenchmarkRenew(b *testing.B) {
	w := iamtest.NewWorld(b)
	org, _ := w.Simple(b)
	cert, csr := w.Enrolled(b, org), iamtest.NewCSR(b)
	used := func() time.Duration {
		var u unix.Rusage
		iamtest.Check(b, unix.Getrusage(unix.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	for b.Loop() {
		if _, err := w.Verifier.RenewCertificate(b.Context(), cert, csr, ""); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64((used()-before).Microseconds())/float64(b.N), "cpu-µs/op")
}
