package idempotency_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/idempotency"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A server that stops between a change and its answer knows afterwards whether the
// change was made: it is on the record under the number of the request.
func TestRepeatableAfterCrash(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx, org := t.Context(), w.NewOrg(t, records.ProfilePlain)
	as := func(request string) iam.Actor {
		a := w.Admin
		a.RequestID = request
		return a
	}
	begin := func(request, key string) ([]byte, error) {
		return w.Idempotency.BeginRepeatable(ctx, as(request), idempotency.Repeatable{Org: org, Key: key, Asked: []byte("x")})
	}
	for _, key := range []string{"done", "not done"} {
		if answer, err := begin("1 "+key, key); answer != nil || err != nil {
			t.Fatal(answer, err)
		}
		if _, err := begin("2 "+key, key); !errors.Is(err, idempotency.ErrAtWork) || errs.CodeOf(err) != errs.Conflict {
			t.Errorf("while it is carried out: %v", err)
		}
	}
	_, _, err := w.Users.CreateUser(ctx, as("1 done"), records.User{Org: org, Name: "ann"})
	iamtest.Check(t, err)
	w.Clock.Move(idempotency.AtWork)
	if _, err := begin("3", "done"); errs.CodeOf(err) != errs.Conflict || errors.Is(err, idempotency.ErrAtWork) {
		t.Errorf("it would be done twice: %v", err)
	}
	if _, err := begin("3", "done"); !strings.Contains(errs.Message(err), "in whole or in part") {
		t.Errorf("its first commit counts as the whole request: %v", err)
	}
	if answer, err := begin("4", "not done"); answer != nil || err != nil {
		t.Errorf("it is not done at all: %q, %v", answer, err)
	}
	q := idempotency.Repeatable{Org: org, Key: "not done", Asked: []byte("x")}
	iamtest.Check(t, w.Idempotency.EndRepeatable(ctx, as("1 not done"), q, []byte("late"), false)) // of the one that is over
	iamtest.Check(t, w.Idempotency.EndRepeatable(ctx, as("4"), q, []byte("the answer"), false))
	if answer, err := begin("5", "not done"); string(answer) != "the answer" || err != nil {
		t.Errorf("%q, %v", answer, err)
	}
	w.Clock.Move(idempotency.KeepAnswers + time.Second)
	if answer, err := begin("6", "not done"); answer != nil || err != nil {
		t.Errorf("after a day: %q, %v", answer, err)
	}
}

// Who has fewer rights than when they asked is not told the answer again, and it is
// nowhere in clear.
func TestKeptAnswerIsForTheSameRights(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx, org := t.Context(), w.NewOrg(t, records.ProfilePlain)
	w.NewPerson(t, "ann")
	ann := w.Join(t, org, "ann", "manager")
	ann.RequestID = "1"
	q := idempotency.Repeatable{Org: org, Key: "k", Asked: []byte("x")}
	_, err := w.Idempotency.BeginRepeatable(ctx, ann, q)
	iamtest.Check(t, err)
	iamtest.Check(t, w.Idempotency.EndRepeatable(ctx, ann, q, []byte("the secret answer"), false))
	if answer, err := w.Idempotency.BeginRepeatable(ctx, ann, q); string(answer) != "the secret answer" || err != nil {
		t.Errorf("%q, %v", answer, err)
	}
	iamtest.Check(t, w.DB.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		var kept []byte
		err := tx.QueryRowContext(ctx, `SELECT answer FROM kept_answer`).Scan(&kept)
		if len(kept) == 0 || bytes.Contains(kept, []byte("secret")) {
			t.Errorf("kept as %q", kept)
		}
		return err
	}))
	scoped := ann
	scoped.Scoped = true
	if answer, err := w.Idempotency.BeginRepeatable(ctx, scoped, q); answer != nil || err != nil {
		t.Errorf("what works in ann's name: %q, %v", answer, err)
	}
	role := rbac.Reader
	_, err = w.Members.SetMember(ctx, w.Admin, org, "ann", members.MemberChange{Role: &role})
	iamtest.Check(t, err)
	if answer, err := w.Idempotency.BeginRepeatable(ctx, ann, q); answer != nil || errs.CodeOf(err) != errs.Denied {
		t.Errorf("with fewer rights: %q, %v", answer, err)
	}
}
