package authorities_test

import (
	"crypto/x509"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func askAgain(t *testing.T, w *iamtest.World, after time.Duration) {
	t.Helper()
	w.Clock.Move(after)
	var wg sync.WaitGroup
	authorities.RefreshStatuses(t.Context(), w.Authorities, &wg)
	wg.Wait()
}

// A certificate that names a responder is asked about: who is revoked ends, and
// without an answer nobody comes in, unless the organisation wants it otherwise.
func TestOutsideResponder(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	w.Core().Ask = f.RespondOCSP
	var missing []authorities.MissingList
	w.ListMissing = func(m authorities.MissingList) { missing = append(missing, m) }
	x := f.AddTo(org, authorities.ClientAuthority{Name: "Factory"})
	a, b := f.OCSPDevice("d:t:d"), f.OCSPDevice("d:t:d")
	comes := func(c *x509.Certificate) (*auth.Grant, error) {
		return w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", c))
	}

	f.Down = true
	for range 3 { // after the first nobody waits for a responder that is silent
		_, err := comes(a)
		iamtest.WantCode(t, err, errs.Unavailable)
		_, err = comes(b)
		iamtest.WantCode(t, err, errs.Unavailable)
	}
	if f.OCSPRequests != 1 || len(missing) != 1 || missing[0].Authority != "Factory" {
		t.Errorf("asked %d times, told %+v", f.OCSPRequests, missing)
	}
	f.Down = false
	askAgain(t, w, authorities.ListRetry)
	ga, err := comes(a)
	iamtest.Check(t, err)
	gb, err := comes(b)
	iamtest.Check(t, err)
	if f.OCSPRequests != 3 {
		t.Errorf("asked %d times, want 3", f.OCSPRequests)
	}

	// Revoked: it is told at the next time, and its connection ends.
	f.Revoke(a)
	rd := w.Core().Feed.Subscribe()
	askAgain(t, w, authorities.ListsFor)
	for range 2 {
		if p := <-rd.C; p.Principal != ga.Principal() {
			t.Errorf("told %v", p)
		}
	}
	_, err = w.Verifier.Renew(ctx, ga.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.Check(t, err)

	// Silent: good until the last answer ends.
	f.Down = true
	askAgain(t, w, authorities.ListsFor)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.Check(t, err)
	askAgain(t, w, 12*time.Hour)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.WantCode(t, err, errs.Unavailable)
	yes, no := true, false
	_, err = w.Authorities.UpdateAuthority(ctx, w.Admin, org, x.ID, authorities.AuthorityChange{Unchecked: &yes})
	iamtest.Check(t, err)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.Check(t, err)
	_, err = comes(a)
	iamtest.WantCode(t, err, errs.Unauthenticated) // it is known of this one
	_, err = w.Authorities.UpdateAuthority(ctx, w.Admin, org, x.ID, authorities.AuthorityChange{Unchecked: &no})
	iamtest.Check(t, err)

	// After a restart it is as before; what is worth nothing any more is deleted.
	f.Down = false
	askAgain(t, w, authorities.ListRetry)
	iamtest.Check(t, authorities.DropStatuses(ctx, w.Authorities))
	f.Down = true
	again := registry.New(registry.Config{DB: w.DB, Ring: w.Ring, Issuer: w.CA, Now: w.Clock.Now, Log: w.Core().Log, Ask: f.RespondOCSP})
	_, err = again.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", b))
	iamtest.Check(t, err)
	w.Clock.Move(24 * time.Hour)
	iamtest.Check(t, authorities.DropStatuses(ctx, w.Authorities))
	_, err = again.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", a))
	iamtest.WantCode(t, err, errs.Unauthenticated)

	// One that the responder does not know is not let in, and others are.
	f.Down = false
	w.Clock.Move(authorities.ListRetry)
	c := f.OCSPDevice("d:t:d")
	f.Unknown = c.SerialNumber
	_, err = comes(c)
	iamtest.WantCode(t, err, errs.Unavailable)
	_, err = comes(f.OCSPDevice("d:t:d"))
	iamtest.Check(t, err)
}

// Who has gone is not asked about any more, and a deleted authority is not either.
func TestOutsideResponderForgets(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	w.Core().Ask = f.RespondOCSP
	x := f.AddTo(org, authorities.ClientAuthority{})
	for range 3 {
		_, err := w.Verifier.Verify(t.Context(), iamtest.CertLogin(org, "t:d", f.OCSPDevice("d:t:d")))
		iamtest.Check(t, err)
	}
	askAgain(t, w, authorities.ListsFor)
	askAgain(t, w, authorities.ListsFor) // nobody has looked at them since
	if f.OCSPRequests != 6 || iamtest.SizeOf(w.Authorities, "statuses", "all") != 0 || iamtest.SizeOf(w.Authorities, "statuses", "count") != 0 {
		t.Errorf("asked %d times, want 6; %d are left, counted %v", f.OCSPRequests, iamtest.SizeOf(w.Authorities, "statuses", "all"), iamtest.SizeOf(w.Authorities, "statuses", "count"))
	}
	_, err := w.Verifier.Verify(t.Context(), iamtest.CertLogin(org, "t:d", f.OCSPDevice("d:t:d")))
	iamtest.Check(t, err)
	iamtest.Check(t, w.Authorities.DeleteAuthority(t.Context(), w.Admin, org, x.ID))
	askAgain(t, w, authorities.ListsFor)
	if iamtest.SizeOf(w.Authorities, "statuses", "all") != 0 {
		t.Error("the certificate of a deleted authority is still asked about")
	}
}
