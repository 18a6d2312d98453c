package registry

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/records"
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
		return errDisk
	}
	return d.DB.View(ctx, fn)
}

func (d *dying) Update(ctx context.Context, fn func(*store.Tx) error) error {
	if d.left--; d.left < 0 {
		if d.left == -1 && d.late {
			_ = d.DB.Update(ctx, fn) // nobody hears of it
		}
		return errDisk
	}
	return d.DB.Update(ctx, fn)
}

// killed runs do in a process that is killed at every one of its changes in turn, and
// then after, in one that lives.
func (w *world) killed(t *testing.T, do func(*Registry) error, after func(what string)) {
	t.Helper()
	for left := 0; ; left++ {
		done := false
		for _, late := range []bool{false, true} {
			d := &dying{DB: w.file, left: 1 << 30, late: late}
			authority, err := ca.Open(t.Context(), d, w.ring)
			check(t, err)
			r := New(Config{DB: d, Ring: w.ring, Issuer: authority, Now: w.clock.now, Log: slog.New(slog.DiscardHandler)})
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
	renewed := p.enrolled(t, p.org)
	check(t, p.connects(t, renewed))
	p.killed(t, func(r *Registry) error {
		csr = newCSR(t)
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
	_, token := p.newBatch(t, enrolment.Batch{Org: p.org, Types: []string{"t"}, Most: devices})
	made := 0
	var name records.DeviceName
	p.killed(t, func(r *Registry) error {
		made++
		name, csr = records.DeviceName{Type: "t", ID: fmt.Sprint("n", made)}, newCSR(t)
		_, err := r.Enrolment.Enrol(ctx, token, name, csr, "")
		return err
	}, func(what string) {
		var chain []*x509.Certificate
		chain, err := p.Enrolment.Enrol(ctx, token, name, csr, "")
		if err == nil {
			_, err = p.Verifier.Verify(ctx, certLogin(p.org, "t:"+name.ID, chain[0]))
		}
		if err != nil {
			t.Fatalf("%s: the device does not enrol: %v", what, err)
		}
	})
	all, err := p.Enrolment.Batches(ctx, p.admin, p.org)
	check(t, err)
	if all[0].Used != made {
		t.Errorf("%d devices enrolled, %d are counted", made, all[0].Used)
	}
}
