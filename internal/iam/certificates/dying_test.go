package certificates_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A dying store belongs to a process that is killed at its change number left+1:
// before the commit or, with late, between the commit and the answer.
type dying struct {
	store.DB
	left int
	late bool
}

func (d *dying) View(ctx context.Context, fn func(*store.Tx) error) error {
	if d.left < 0 {
		return iamtest.ErrDisk
	}
	return d.DB.View(ctx, fn)
}

func (d *dying) Update(ctx context.Context, fn func(*store.Tx) error) error {
	if d.left--; d.left < 0 {
		if d.left == -1 && d.late {
			_ = d.DB.Update(ctx, fn) // nobody hears of it
		}
		return iamtest.ErrDisk
	}
	return d.DB.Update(ctx, fn)
}

// killed runs do in a process that is killed at every one of its changes in turn, and
// then after, in one that lives.
func killed(t *testing.T, w *iamtest.World, do func(*registry.Registry) error, after func(what string)) {
	t.Helper()
	for left := 0; ; left++ {
		done := false
		for _, late := range []bool{false, true} {
			d := &dying{DB: w.File, left: 1 << 30, late: late}
			authority, err := ca.Open(t.Context(), d, w.Ring)
			iamtest.Check(t, err)
			r := registry.New(registry.Config{DB: d, Ring: w.Ring, Issuer: authority, Now: w.Clock.Now, Log: slog.New(slog.DiscardHandler)})
			d.left = left
			done = do(r) == nil
			after(fmt.Sprintf("killed at change %d, late %v", left, late))
		}
		if done {
			if left < 3 {
				t.Errorf("it was done after %d changes: nothing was tried", left)
			}
			return
		}
	}
}

// Wherever the server is killed while a device enrols or renews, the certificate that
// the device has stays good, and asking again brings the next one.
func TestKilledAtEveryStep(t *testing.T) {
	p := newParty(t)
	ctx := t.Context()
	var csr []byte
	renewed := p.Enrolled(t, p.org)
	iamtest.Check(t, p.connects(t, renewed))
	killed(t, p.World, func(r *registry.Registry) error {
		csr = iamtest.NewCSR(t)
		_, err := r.Verifier.RenewCertificate(ctx, renewed, csr, "")
		return err
	}, func(what string) {
		if err := p.connects(t, renewed); err != nil {
			t.Fatalf("%s: the device is out: %v", what, err)
		}
		next, err := p.renews(t, renewed, csr)
		if err == nil {
			err = p.connects(t, next)
		}
		if err != nil {
			t.Fatalf("%s: the device does not renew: %v", what, err)
		}
		renewed = next
	})

	const devices = 30
	_, token := p.NewBatch(t, enrolment.Batch{Org: p.org, Types: []string{"t"}, Most: devices})
	made := 0
	var name records.DeviceName
	killed(t, p.World, func(r *registry.Registry) error {
		made++
		name, csr = records.DeviceName{Type: "t", ID: fmt.Sprint("n", made)}, iamtest.NewCSR(t)
		_, err := r.Enrolment.Enrol(ctx, token, name, csr, "")
		return err
	}, func(what string) {
		var chain []*x509.Certificate
		chain, err := p.Enrolment.Enrol(ctx, token, name, csr, "")
		if err == nil {
			_, err = p.Verifier.Verify(ctx, iamtest.CertLogin(p.org, "t:"+name.ID, chain[0]))
		}
		if err != nil {
			t.Fatalf("%s: the device does not enrol: %v", what, err)
		}
	})
	all, err := p.Enrolment.Batches(ctx, p.Admin, p.org)
	iamtest.Check(t, err)
	if all[0].Used != made {
		t.Errorf("%d devices enrolled, %d are counted", made, all[0].Used)
	}
}
