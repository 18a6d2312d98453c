package people_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
)

func TestTryMail(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	_, err := w.People.TryMail(ctx, w.Admin)
	iamtest.WantCode(t, err, errs.NotFound) // there is no mail server
	a, s := ann(t, w)
	to, err := w.People.TryMail(ctx, a)
	iamtest.Check(t, err)
	if to != annsEmail {
		t.Errorf("sent to %s", to)
	}
	awaitSubject(t, w, s, annsEmail, "KeepMQ can send e-mail")
	bob := w.NewPerson(t, "bob")
	_, err = w.People.TryMail(ctx, bob)
	iamtest.WantCode(t, err, errs.Denied)
	bob.Admin = true
	_, err = w.People.TryMail(ctx, bob)
	iamtest.WantCode(t, err, errs.Conflict) // he has no address
	for n := 0; err == nil || errs.CodeOf(err) == errs.Conflict; n++ {
		if _, err = w.People.TryMail(ctx, a); n > 10 {
			t.Fatal("no end of tests")
		}
	}
	iamtest.WantCode(t, err, errs.Exhausted)
}
