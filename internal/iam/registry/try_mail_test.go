package registry

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestTryMail(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	_, err := w.People.TryMail(ctx, w.admin)
	wantCode(t, err, errs.NotFound) // there is no mail server
	a, s := w.ann(t)
	to, err := w.People.TryMail(ctx, a)
	check(t, err)
	if to != annsEmail {
		t.Errorf("sent to %s", to)
	}
	w.subject(t, s, annsEmail, "KeepMQ can send e-mail")
	bob := w.newPerson(t, "bob")
	_, err = w.People.TryMail(ctx, bob)
	wantCode(t, err, errs.Denied)
	bob.Admin = true
	_, err = w.People.TryMail(ctx, bob)
	wantCode(t, err, errs.Conflict) // he has no address
	for n := 0; err == nil || errs.CodeOf(err) == errs.Conflict; n++ {
		if _, err = w.People.TryMail(ctx, a); n > 10 {
			t.Fatal("no end of tests")
		}
	}
	wantCode(t, err, errs.Exhausted)
}
