package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func wantCode(t *testing.T, err error, code errs.Code) {
	t.Helper()
	if err == nil || errs.CodeOf(err) != code {
		t.Fatalf("%v, want code %d", err, code)
	}
}

// withMail gives w a mail server, and its organisation a member who has confirmed an
// address.
func (w *world) withMail(t *testing.T, role string) (*mailbox.Server, iam.Actor) {
	t.Helper()
	s := mailbox.New(t, mailbox.Options{})
	sender, err := mail.New(mail.Config{Server: s.Addr, From: "keepmq@example.org", Roots: s.Roots})
	must(t, err)
	w.Mail, w.Server = sender, func() string { return "https://mq.example.org" }
	w.exec(t, `INSERT INTO person (id, name, admin, email, confirmed, created_at) VALUES ('ann', 'Ann', FALSE, 'ann@example.com', TRUE, 1)`)
	w.exec(t, `INSERT INTO member (org, person, role, created_at) VALUES ('`+string(w.org)+`', 'ann', '`+role+`', 1)`)
	return s, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "ann"}}
}

func (w *world) exec(t *testing.T, query string) {
	t.Helper()
	must(t, w.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), query)
		return err
	}))
}

func (w *world) raiseTwo(t *testing.T, subject string) {
	t.Helper()
	for _, rule := range []string{"traffic.surge", "client.takeover"} {
		must(t, w.Raise(t.Context(), Alert{Org: w.org, Rule: rule, Subject: subject, Summary: "It is odd."}))
	}
	for w.deliver(t) > 0 {
	}
}

// People get the alerts that they chose, until they choose otherwise, by themselves or
// with the link in the e-mail, or may read them no more.
func TestChoose(t *testing.T) {
	w := newWorld(t, nil)
	ctx := t.Context()
	s, ann := w.withMail(t, "auditor")
	if all, err := w.Choices(ctx, ann); err != nil || len(all) != 1 || all[0].Often != Never {
		t.Errorf("%+v %v", all, err)
	}
	w.raiseTwo(t, "device:a")
	must(t, w.Choose(ctx, ann, Choice{Org: w.org, Severity: High, Often: Now}))
	w.raiseTwo(t, "device:<b>")
	got := s.All("ann@example.com")
	if len(got) != 1 || got[0].Subject != "KeepMQ alert: Two clients share a client id" || strings.Contains(got[0].HTML, "<b>") {
		t.Fatalf("%+v", got)
	}
	if h := got[0].Header; h.Get("List-Unsubscribe-Post") != "List-Unsubscribe=One-Click" || !strings.HasPrefix(h.Get("List-Unsubscribe"), "<https://mq.example.org/unsubscribe/") {
		t.Errorf("%v", h)
	}
	proof := got[0].Path("/unsubscribe/" + string(w.org) + "/ann/")
	proof = proof[strings.LastIndexByte(proof, '/')+1:]
	wantCode(t, w.Unsubscribe(ctx, w.org, "tester", proof, ""), errs.Denied)
	wantCode(t, w.Unsubscribe(ctx, w.newOrg(t), "ann", proof, ""), errs.Denied)
	must(t, w.Unsubscribe(ctx, w.org, "ann", proof, ""))
	must(t, w.Unsubscribe(ctx, w.org, "ann", proof, "")) // mail programs press twice
	w.raiseTwo(t, "device:c")
	if n := len(s.All("ann@example.com")); n != 1 {
		t.Errorf("%d e-mails after the end of it", n-1)
	}

	must(t, w.Choose(ctx, ann, Choice{Org: w.org, Severity: Low, Often: Now}))
	for why, query := range map[string]string{
		"no member any more": `UPDATE member SET disabled = TRUE WHERE person = 'ann'`,
		"not confirmed":      `UPDATE person SET confirmed = FALSE WHERE id = 'ann'`,
	} {
		w.exec(t, query)
		w.raiseTwo(t, "device:"+why)
		if n := len(s.All("ann@example.com")); n != 1 {
			t.Errorf("%s: %d e-mails", why, n-1)
		}
		w.exec(t, `UPDATE member SET disabled = FALSE`)
		w.exec(t, `UPDATE person SET confirmed = TRUE WHERE id = 'ann'`)
	}
	wantCode(t, w.Choose(ctx, ann, Choice{Org: w.newOrg(t), Severity: Low, Often: Now}), errs.NotFound)
	wantCode(t, w.Choose(ctx, ann, Choice{Org: w.org, Severity: "huge", Often: Now}), errs.Invalid)
	wantCode(t, w.Choose(ctx, ann, Choice{Org: w.org, Severity: Low, Often: "hourly"}), errs.Invalid)
	wantCode(t, w.Choose(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "x"}}, Choice{Org: w.org, Severity: Low, Often: Now}), errs.Denied)
}

// The alerts of a day come together, once.
func TestDaily(t *testing.T) {
	w := newWorld(t, nil)
	ctx := t.Context()
	s, ann := w.withMail(t, "owner")
	w.raiseTwo(t, "device:before")
	w.move(time.Second)
	must(t, w.Choose(ctx, ann, Choice{Org: w.org, Severity: Low, Often: Daily}))
	digest := func() int {
		t.Helper()
		n, err := w.digests(ctx)
		must(t, err)
		for w.deliver(t) > 0 {
		}
		return n
	}
	w.move(time.Second)
	w.raiseTwo(t, "device:a")
	if digest() != 0 {
		t.Error("before the day is over")
	}
	w.move(day)
	if digest() != 1 || digest() != 0 {
		t.Error("not once")
	}
	got := s.All("ann@example.com")
	if len(got) != 1 || got[0].Subject != "KeepMQ: 2 alerts of the last day" || strings.Contains(got[0].Text, "before") || !strings.Contains(got[0].Text, "Two clients share a client id (high)") {
		t.Fatalf("%+v", got)
	}
	w.move(day)
	if digest() != 1 || len(s.All("ann@example.com")) != 1 {
		t.Error("an e-mail about nothing")
	}
}
