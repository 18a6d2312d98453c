package registry

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"golang.org/x/crypto/ocsp"
)

const factoryResponder = "http://factory.example/ocsp"

// asked is a device whose certificate names a responder and no list.
func (f *factory) asked(name string) *x509.Certificate {
	return f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, OCSPServer: []string{factoryResponder}})
}

// answers has the factory's responder answer, as another implementation does it.
func (f *factory) answers(_ context.Context, url string, question []byte) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.questions++
	if f.down {
		return nil, errs.E(errs.Unavailable, "there is no answer")
	}
	r, err := ocsp.ParseRequest(question)
	if err != nil || url != factoryResponder {
		return nil, errs.E(errs.Invalid, "not a request")
	}
	now := f.w.clock.now()
	out := ocsp.Response{SerialNumber: r.SerialNumber, ThisUpdate: now, NextUpdate: now.Add(12 * time.Hour)}
	for _, x := range f.revoked {
		if x.SerialNumber.Cmp(r.SerialNumber) == 0 {
			out.Status, out.RevokedAt = ocsp.Revoked, now
		}
	}
	if r.SerialNumber.Cmp(f.unknown) == 0 {
		out.Status = ocsp.Unknown
	}
	return ocsp.CreateResponse(f.cert, f.cert, out, f.key)
}

func (w *world) askAgain(t *testing.T, after time.Duration) {
	t.Helper()
	w.clock.move(after)
	var wg sync.WaitGroup
	authorities.RefreshStatuses(t.Context(), w.Authorities, &wg)
	wg.Wait()
}

// A certificate that names a responder is asked about: who is revoked ends, and
// without an answer nobody comes in, unless the organisation wants it otherwise.
func TestOutsideResponder(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	org, _ := w.simple(t)
	f := newFactory(t, w)
	w.core.Ask = f.answers
	var missing []authorities.MissingList
	w.listMissing = func(m authorities.MissingList) { missing = append(missing, m) }
	x := f.brings(org, authorities.ClientAuthority{Name: "Factory"})
	a, b := f.asked("d:t:d"), f.asked("d:t:d")
	comes := func(c *x509.Certificate) (*auth.Grant, error) {
		return w.Verifier.Verify(ctx, certLogin(org, "t:d", c))
	}

	f.down = true
	for range 3 { // after the first nobody waits for a responder that is silent
		_, err := comes(a)
		wantCode(t, err, errs.Unavailable)
		_, err = comes(b)
		wantCode(t, err, errs.Unavailable)
	}
	if f.questions != 1 || len(missing) != 1 || missing[0].Authority != "Factory" {
		t.Errorf("asked %d times, told %+v", f.questions, missing)
	}
	f.down = false
	w.askAgain(t, authorities.ListRetry)
	ga, err := comes(a)
	check(t, err)
	gb, err := comes(b)
	check(t, err)
	if f.questions != 3 {
		t.Errorf("asked %d times, want 3", f.questions)
	}

	// Revoked: it is told at the next time, and its connection ends.
	f.revoke(a)
	rd := w.core.Feed.Subscribe()
	w.askAgain(t, authorities.ListsFor)
	for range 2 {
		if p := <-rd.C; p.Principal != ga.Principal() {
			t.Errorf("told %v", p)
		}
	}
	_, err = w.Verifier.Renew(ctx, ga.Ref())
	wantCode(t, err, errs.Unauthenticated)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	check(t, err)

	// Silent: good until the last answer ends.
	f.down = true
	w.askAgain(t, authorities.ListsFor)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	check(t, err)
	w.askAgain(t, 12*time.Hour)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	wantCode(t, err, errs.Unavailable)
	yes, no := true, false
	_, err = w.Authorities.UpdateAuthority(ctx, w.admin, org, x.ID, authorities.AuthorityChange{Unchecked: &yes})
	check(t, err)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	check(t, err)
	_, err = comes(a)
	wantCode(t, err, errs.Unauthenticated) // it is known of this one
	_, err = w.Authorities.UpdateAuthority(ctx, w.admin, org, x.ID, authorities.AuthorityChange{Unchecked: &no})
	check(t, err)

	// After a restart it is as before; what is worth nothing any more is deleted.
	f.down = false
	w.askAgain(t, authorities.ListRetry)
	check(t, authorities.DropStatuses(ctx, w.Authorities))
	f.down = true
	again := New(Config{DB: w.db, Ring: w.ring, Issuer: w.ca, Now: w.clock.now, Log: w.Registry.core.Log, Ask: f.answers})
	_, err = again.Verifier.Verify(ctx, certLogin(org, "t:d", b))
	check(t, err)
	w.clock.move(24 * time.Hour)
	check(t, authorities.DropStatuses(ctx, w.Authorities))
	_, err = again.Verifier.Verify(ctx, certLogin(org, "t:d", a))
	wantCode(t, err, errs.Unauthenticated)

	// One that the responder does not know is not let in, and others are.
	f.down = false
	w.clock.move(authorities.ListRetry)
	c := f.asked("d:t:d")
	f.unknown = c.SerialNumber
	_, err = comes(c)
	wantCode(t, err, errs.Unavailable)
	_, err = comes(f.asked("d:t:d"))
	check(t, err)
}

// Who has gone is not asked about any more, and a deleted authority is not either.
func TestOutsideResponderForgets(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	f := newFactory(t, w)
	w.core.Ask = f.answers
	x := f.brings(org, authorities.ClientAuthority{})
	for range 3 {
		_, err := w.Verifier.Verify(t.Context(), certLogin(org, "t:d", f.asked("d:t:d")))
		check(t, err)
	}
	w.askAgain(t, authorities.ListsFor)
	w.askAgain(t, authorities.ListsFor) // nobody has looked at them since
	if f.questions != 6 || sizeOf(w.Authorities, "statuses", "all") != 0 || sizeOf(w.Authorities, "statuses", "count") != 0 {
		t.Errorf("asked %d times, want 6; %d are left, counted %v", f.questions, sizeOf(w.Authorities, "statuses", "all"), sizeOf(w.Authorities, "statuses", "count"))
	}
	_, err := w.Verifier.Verify(t.Context(), certLogin(org, "t:d", f.asked("d:t:d")))
	check(t, err)
	check(t, w.Authorities.DeleteAuthority(t.Context(), w.admin, org, x.ID))
	w.askAgain(t, authorities.ListsFor)
	if sizeOf(w.Authorities, "statuses", "all") != 0 {
		t.Error("the certificate of a deleted authority is still asked about")
	}
}
