package people_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

// withMail gives w a mail server, and has letters sent until the test ends.
func withMail(t *testing.T, w *iamtest.World) *mailbox.Server {
	t.Helper()
	s := mailbox.New(t, mailbox.Options{})
	sender, err := mail.New(mail.Config{Server: s.Addr, From: "keepmq@example.org", Roots: s.Roots})
	iamtest.Check(t, err)
	w.Core().Post = mailqueue.New(mailqueue.Config{DB: w.File, Ring: w.Ring, Mail: sender, Log: w.Core().Log, Now: w.Clock.Now,
		Server: func() string { return "https://mq.example.org" }})
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	all.Go(func() { w.Core().Post.Run(ctx) })
	all.Go(func() { w.People.AnswerForgotten(ctx) })
	t.Cleanup(func() { stop(); all.Wait() })
	return s
}

// ann is a person who has a password and has confirmed her address.
func ann(t *testing.T, w *iamtest.World) (iam.Actor, *mailbox.Server) {
	t.Helper()
	s := withMail(t, w)
	_, a, err := w.People.SignIn(t.Context(), w.Bootstrapped(t).ConsoleCode, "192.0.2.7:1", "test/1.0")
	iamtest.Check(t, err)
	confirm(t, w, s, a, annsEmail)
	iamtest.Check(t, w.People.SetPassword(t.Context(), a, secret.String{}, secret.New(annsPassword)))
	awaitSubject(t, w, s, annsEmail, "Your password was changed")
	return a, s
}

// confirm gives a person an address, with the code that is sent there.
func confirm(t *testing.T, w *iamtest.World, s *mailbox.Server, a iam.Actor, email string) {
	t.Helper()
	n := len(s.All(email))
	p, err := w.People.SetMe(t.Context(), a, people.PersonChange{Email: &email, Present: secret.New(annsPassword)})
	iamtest.Check(t, err)
	if p.Email == email && p.Confirmed {
		t.Fatalf("%s holds before it is confirmed", email)
	}
	code := s.Next(t, email, n).Code()
	p, err = w.People.ConfirmAddress(t.Context(), a, secret.New(strings.ToLower(code)))
	iamtest.Check(t, err)
	if p.Email != email || !p.Confirmed {
		t.Fatalf("%+v", p)
	}
}

// awaitSubject waits for the latest letter with a subject.
func awaitSubject(t *testing.T, w *iamtest.World, s *mailbox.Server, to, subject string) mailbox.Letter {
	t.Helper()
	for n := 0; ; n++ {
		l := s.Next(t, to, n)
		if l.Subject != subject {
			continue
		}
		all := s.All(to)
		for i := len(all) - 1; i > n; i-- {
			if all[i].Subject == subject {
				return all[i]
			}
		}
		return l
	}
}

// code returns the end of a link in a letter.
func linkIn(t *testing.T, l mailbox.Letter, prefix string) secret.String {
	t.Helper()
	path := l.Path(prefix)
	if path == "" {
		t.Fatalf("no link to %s in %q", prefix, l.Text)
	}
	return secret.New(strings.TrimPrefix(path, prefix))
}

// count returns how many letters with a subject have come to an address.
func countSubject(s *mailbox.Server, to, subject string) (n int) {
	for _, l := range s.All(to) {
		if l.Subject == subject {
			n++
		}
	}
	return n
}

// settled waits until nothing is to be sent any more.
func settled(t *testing.T, w *iamtest.World) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		waiting := 0
		iamtest.Check(t, w.File.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
			return tx.QueryRowContext(t.Context(), `SELECT (SELECT COUNT(*) FROM letter WHERE state = 'waiting') + (SELECT COUNT(*) FROM password_ask)`).Scan(&waiting)
		}))
		if waiting == 0 {
			return
		}
	}
	t.Fatal("letters are still waiting")
}

// An address holds once its code was typed; the one before is told, and who only
// said that it was theirs has it no more.
func TestAddressIsConfirmed(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	bob := w.NewPerson(t, "bob")
	taken := annsEmail
	iamtest.Check(t, iamtest.Second(w.People.SetMe(ctx, bob, people.PersonChange{Email: &taken}))) // there is no mail server yet
	a, s := ann(t, w)
	if p, err := w.People.Person(ctx, bob, "bob"); err != nil || p.Email != "" {
		t.Errorf("who never confirmed has it still: %+v %v", p, err)
	}
	if sentTo(t, w, "bob") != 0 {
		t.Error("an address that was never confirmed got a letter")
	}
	iamtest.Check(t, iamtest.Third(logIn(ctx, w, annsPassword, "", "192.0.2.7:1")))

	moved := "ann@example.net"
	iamtest.WantCode(t, iamtest.Second(w.People.SetMe(ctx, a, people.PersonChange{Email: &moved})), errs.Denied) // without the password
	iamtest.WantCode(t, iamtest.Second(w.People.SetMe(ctx, a, people.PersonChange{Email: &moved, Present: secret.New("x")})), errs.Denied)
	confirm(t, w, s, a, moved)
	l := awaitSubject(t, w, s, annsEmail, "Your e-mail address was changed")
	if strings.Contains(l.Text, moved) {
		t.Error("the old address is told the new one")
	}
	if waits, err := w.People.Pending(ctx, a); err != nil || waits != nil {
		t.Errorf("%+v %v", waits, err)
	}
	iamtest.WantCode(t, iamtest.Second(w.People.ConfirmAddress(ctx, a, secret.New("ABCD-EFGH"))), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(w.People.ConfirmAddress(ctx, iamtest.SystemActor("x"), secret.String{})), errs.Denied)

	// Another's code is nobody else's, and an address that somebody proved stays theirs.
	n := len(s.All(moved))
	iamtest.Check(t, iamtest.Second(w.People.SetMe(ctx, bob, people.PersonChange{Email: &moved})))
	code := s.Next(t, moved, n).Code()
	iamtest.WantCode(t, iamtest.Second(w.People.ConfirmAddress(ctx, a, secret.New(code))), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(w.People.ConfirmAddress(ctx, bob, secret.New(code))), errs.Invalid)
	w.Clock.Move(people.AddressCodeLife)
	iamtest.WantCode(t, iamtest.Second(w.People.ConfirmAddress(ctx, bob, secret.New(code))), errs.Denied)
}

// sentTo returns how many letters a person was sent.
func sentTo(t *testing.T, w *iamtest.World, person string) (n int) {
	t.Helper()
	iamtest.Check(t, w.File.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return tx.QueryRowContext(t.Context(), `SELECT COUNT(*) FROM letter WHERE person = $1`, person).Scan(&n)
	}))
	return n
}

func TestForgottenPassword(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	iamtest.WantCode(t, w.People.ForgotPassword(ctx, annsEmail, home1), errs.NotFound) // there is no mail server
	a, s := ann(t, w)
	console, _, err := logIn(ctx, w, annsPassword, "", "192.0.2.7:1")
	iamtest.Check(t, err)
	// What is answered, and stored while somebody waits, is the same for everybody.
	iamtest.Check(t, w.People.ForgotPassword(ctx, "nobody@example.com", home1))
	iamtest.Check(t, w.People.ForgotPassword(ctx, " ANN@example.com", home1))
	l := awaitSubject(t, w, s, annsEmail, "A new password")
	settled(t, w)
	if len(s.All("nobody@example.com")) != 0 {
		t.Error("a letter to nobody")
	}
	link := linkIn(t, l, "/reset/")
	fresh := secret.New("another long and fine one")
	reset := func(x people.Reset) error { return w.People.ResetPassword(ctx, x, home1, "firefox") }
	iamtest.WantCode(t, reset(people.Reset{Link: secret.New("x"), Password: fresh}), errs.Unauthenticated)
	iamtest.WantCode(t, reset(people.Reset{Link: link, Password: secret.New("short")}), errs.Invalid)
	iamtest.Check(t, reset(people.Reset{Link: link, Password: fresh}))
	awaitSubject(t, w, s, annsEmail, "Your password was changed")
	iamtest.WantCode(t, reset(people.Reset{Link: link, Password: fresh}), errs.Unauthenticated) // once
	_, err = w.People.Session(ctx, console, home1)
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, _, err = logIn(ctx, w, annsPassword, "", "192.0.2.7:1")
	iamtest.WantCode(t, err, errs.Unauthenticated)
	// She has read her e-mail here just now, and need not confirm it again.
	iamtest.Check(t, iamtest.Third(w.People.LogIn(ctx, people.Login{Email: annsEmail, Password: fresh, Purpose: people.ForConsole}, home1, "firefox")))

	// A link is good for an hour, and not after the address has moved.
	iamtest.Check(t, w.People.ForgotPassword(ctx, annsEmail, home1))
	settled(t, w)
	old := linkIn(t, awaitSubject(t, w, s, annsEmail, "A new password"), "/reset/")
	w.Clock.Move(people.ResetLife)
	iamtest.WantCode(t, reset(people.Reset{Link: old, Password: fresh}), errs.Unauthenticated)
	iamtest.Check(t, w.People.SetPersonDisabled(ctx, iamtest.SystemActor("x"), a.Principal.ID, true))
	before := countSubject(s, annsEmail, "A new password")
	iamtest.Check(t, w.People.ForgotPassword(ctx, annsEmail, home1))
	settled(t, w)
	if n := countSubject(s, annsEmail, "A new password"); n != before {
		t.Error("somebody who is shut out gets a link")
	}
	for _, secret := range []string{link.Reveal(), old.Reveal()} {
		if strings.Contains(w.Log.String(), secret) {
			t.Error("the log has a link")
		}
	}
}

// While somebody waits for the answer, the same is done whoever they ask for.
func TestForgottenTellsNothing(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	a := signInWithout(t, w)
	iamtest.Check(t, w.Exec(t, `UPDATE person SET email = 'ann@example.com', confirmed = TRUE WHERE id = '`+a.Principal.ID+`'`))
	for n, email := range []string{annsEmail, "nobody@example.com"} {
		records := len(w.Records(t))
		iamtest.Check(t, w.People.ForgotPassword(ctx, email, home1))
		if asked, letters := w.Count(t, "password_ask"), w.Count(t, "letter"); asked != n+1 || letters != 0 || len(w.Records(t)) != records {
			t.Errorf("%s: %d questions, %d letters, %d records", email, asked, letters, len(w.Records(t))-records)
		}
	}
	iamtest.Check(t, people.AnswerAsks(ctx, w.People))
	if asked, letters := w.Count(t, "password_ask"), w.Count(t, "letter"); asked != 0 || letters != 1 {
		t.Errorf("%d questions are left, and %d letters", asked, letters)
	}
}

// signInWithout signs the administrator in, and has nobody send letters.
func signInWithout(t *testing.T, w *iamtest.World) iam.Actor {
	t.Helper()
	unused, err := mail.New(mail.Config{Server: "mail.invalid:587", From: "keepmq@example.org"})
	if err != nil {
		t.Fatal(err)
	}
	w.Core().Post = mailqueue.New(mailqueue.Config{DB: w.File, Ring: w.Ring, Mail: unused, Log: w.Core().Log, Now: w.Clock.Now})
	_, a := w.SignIn(t, w.Bootstrapped(t).ConsoleCode)
	return a
}

// A second factor is needed for a new password as for a sign-in.
func TestResetTakesTheSecondFactor(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	a, s := ann(t, w)
	f, url, err := w.People.AddFactor(ctx, a, "")
	iamtest.Check(t, err)
	recovery, err := w.People.ConfirmFactor(ctx, a, f.ID, secret.New(code(t, url, w.Core().Now())))
	iamtest.Check(t, err)
	awaitSubject(t, w, s, annsEmail, "An authenticator was added")
	iamtest.Check(t, w.People.ForgotPassword(ctx, annsEmail, home1))
	link := linkIn(t, awaitSubject(t, w, s, annsEmail, "A new password"), "/reset/")
	if form, err := w.People.CheckReset(ctx, link); err != nil || !form.NeedsCode {
		t.Errorf("%+v %v", form, err)
	}
	x := people.Reset{Link: link, Password: secret.New("another long and fine one")}
	if err := w.People.ResetPassword(ctx, x, home1, ""); err != people.ErrSecondFactor {
		t.Errorf("without a code: %v", err)
	}
	x.Code = secret.New("000000")
	iamtest.WantCode(t, w.People.ResetPassword(ctx, x, home1, ""), errs.Denied)
	x.Code = recovery[0]
	iamtest.Check(t, w.People.ResetPassword(ctx, x, home1, ""))
	awaitSubject(t, w, s, annsEmail, "A recovery code was used")
}

// Strangers who ask for somebody's password fill no mailbox, and leave her a link.
func TestAskingFillsNoMailbox(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	_, s := ann(t, w)
	iamtest.Check(t, iamtest.Third(logIn(ctx, w, annsPassword, "", "192.0.2.7:1")))
	for n := range 40 {
		iamtest.Check(t, w.People.ForgotPassword(ctx, annsEmail, fmt.Sprintf("198.51.100.%d:1", n)))
	}
	settled(t, w)
	if n := countSubject(s, annsEmail, "A new password"); n != people.LinkBurst {
		t.Errorf("%d links, want %d", n, people.LinkBurst)
	}
	w.Clock.Move(people.LinkEvery - time.Minute) // until the next may come
	good := 0
	for _, l := range s.All(annsEmail) {
		if l.Subject != "A new password" {
			continue
		}
		if _, err := w.People.CheckReset(ctx, linkIn(t, l, "/reset/")); err == nil {
			good++
		}
	}
	if good != 1 {
		t.Errorf("away from home she has %d links that are good still, want 1", good)
	}
	iamtest.Check(t, w.People.ForgotPassword(ctx, annsEmail, "192.0.2.7:9")) // from home
	settled(t, w)
	if n := countSubject(s, annsEmail, "A new password"); n != people.LinkBurst+1 {
		t.Error("she gets no link, because others asked")
	}
	var err error
	for range people.AsksBurst + 1 {
		err = w.People.ForgotPassword(ctx, "nobody@example.com", "203.0.113.1:1")
	}
	iamtest.WantCode(t, err, errs.Exhausted)
}

// A password alone opens nothing from where nobody knows its owner.
func TestNewDeviceIsConfirmed(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	_, s := ann(t, w)
	const away = "198.51.100.1:9"
	for range 30 { // whoever knows the password neither fills the mailbox nor the record
		if _, _, err := logIn(ctx, w, annsPassword, "", away); err != people.ErrMailedCode {
			t.Fatalf("without a code: %v", err)
		}
	}
	settled(t, w)
	const subject = "Your code for signing in"
	if n := countSubject(s, annsEmail, subject); n != 1 {
		t.Errorf("%d codes were sent", n)
	}
	asked := 0
	for _, action := range w.Records(t) {
		if action == "signin.ask_code" {
			asked++
		}
	}
	if asked != 1 {
		t.Errorf("%d records", asked)
	}
	typed := awaitSubject(t, w, s, annsEmail, subject).Code()
	_, _, err := logIn(ctx, w, annsPassword, "ABCD-EFGH", away)
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, _, err = logIn(ctx, w, "wrong", typed, away)
	iamtest.WantCode(t, err, errs.Unauthenticated)
	iamtest.Check(t, iamtest.Third(logIn(ctx, w, annsPassword, typed, away)))
	l := awaitSubject(t, w, s, annsEmail, "New sign-in to your account")
	if !strings.Contains(l.Text, "198.51.100.1") || !strings.Contains(l.Text, "test/") {
		t.Errorf("%s", l.Text)
	}
	iamtest.Check(t, iamtest.Third(logIn(ctx, w, annsPassword, "", away))) // it is known now
	if _, _, err := logIn(ctx, w, annsPassword, typed, "198.51.100.2:9"); err == nil {
		t.Error("the code is good twice")
	}
}

// Whoever took over an account loses it with one press of a button: sessions, the
// address and the second factor that would keep its owner out.
func TestDisown(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	a, s := ann(t, w)
	token, thief, err := logIn(ctx, w, annsPassword, "", "192.0.2.7:1")
	iamtest.Check(t, err)
	confirm(t, w, s, thief, "thief@example.com")
	f, url, err := w.People.AddFactor(ctx, thief, "")
	iamtest.Check(t, err)
	iamtest.Check(t, iamtest.Second(w.People.ConfirmFactor(ctx, thief, f.ID, secret.New(code(t, url, w.Core().Now())))))
	theirs := linkIn(t, awaitSubject(t, w, s, "thief@example.com", "An authenticator was added"), "/disown/")
	mine := linkIn(t, awaitSubject(t, w, s, annsEmail, "Your e-mail address was changed"), "/disown/")
	iamtest.WantCode(t, w.People.Disown(ctx, secret.New("x"), home1), errs.Unauthenticated)

	iamtest.Check(t, w.People.Disown(ctx, mine, home1))
	_, err = w.People.Session(ctx, token, home1)
	iamtest.WantCode(t, err, errs.Unauthenticated)
	if p, err := w.People.Person(ctx, a, a.Principal.ID); err != nil || p.Email != annsEmail || !p.Confirmed {
		t.Errorf("%+v %v", p, err)
	}
	if all, _, err := w.People.Factors(ctx, a); err != nil || len(all) != 0 {
		t.Errorf("the thief's authenticator is there still: %+v %v", all, err)
	}
	iamtest.WantCode(t, w.People.Disown(ctx, mine, home1), errs.Unauthenticated)
	iamtest.WantCode(t, w.People.Disown(ctx, theirs, home1), errs.Unauthenticated) // it does not go back and forth
	if p, err := w.People.Person(ctx, a, a.Principal.ID); err != nil || p.Email != annsEmail {
		t.Errorf("%+v %v", p, err)
	}
	awaitSubject(t, w, s, annsEmail, "A new password")
	if !slices.Contains(w.Records(t), "account.disown") {
		t.Error("it is not on record")
	}
}

// A first authenticator that somebody else added goes with the notice of it; a
// further one does not: who reads the e-mails must not get around the factors.
func TestDisownFactor(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	a, s := ann(t, w)
	add := func(name string) string {
		f, url, err := w.People.AddFactor(ctx, a, name)
		iamtest.Check(t, err)
		w.Clock.Move(2 * people.TOTPPeriod * time.Second)
		iamtest.Check(t, iamtest.Second(w.People.ConfirmFactor(ctx, a, f.ID, secret.New(code(t, url, w.Core().Now())))))
		a.Verified = true
		return f.ID
	}
	left := func() []people.Factor {
		all, _, err := w.People.Factors(ctx, a)
		iamtest.Check(t, err)
		return all
	}
	const subject = "An authenticator was added"
	add("first")
	first := linkIn(t, awaitSubject(t, w, s, annsEmail, subject), "/disown/")
	add("second")
	settled(t, w)
	further := linkIn(t, awaitSubject(t, w, s, annsEmail, subject), "/disown/")
	iamtest.Check(t, w.People.Disown(ctx, further, home1))
	if n := len(left()); n != 2 {
		t.Errorf("%d factors are left", n)
	}
	iamtest.Check(t, w.People.Disown(ctx, first, home1))
	if all := left(); len(all) != 1 || all[0].Name != "second" {
		t.Errorf("%+v", all)
	}
}

// Whoever gets an invitation by e-mail has proved the address; whoever got the code
// otherwise has not.
func TestInvitationByMail(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfileIoT2)
	i := people.Invitation{Org: org, Email: "Carl@Example.com", Role: rbac.Owner, Mailed: true}
	_, _, err := w.People.Invite(ctx, w.Admin, i, 0)
	iamtest.WantCode(t, err, errs.NotFound) // there is no mail server
	s := withMail(t, w)
	iamtest.Check(t, w.Exec(t, `UPDATE org SET name = 'Win at https://evil.example now <b>'`))
	made, shown, err := w.People.Invite(ctx, w.Admin, i, 0)
	iamtest.Check(t, err)
	if shown.Reveal() != "" || made.State != mailqueue.Waiting {
		t.Errorf("the code is shown, too; %+v", made)
	}
	l := s.Next(t, "Carl@Example.com", 0)
	if strings.Contains(l.Text, "evil.example") || strings.Contains(l.HTML, "evil.example") || strings.Contains(l.HTML, "<b>") {
		t.Errorf("an organisation's name is a link or markup: %s", l.HTML)
	}
	settled(t, w)
	if all, err := w.People.Invitations(ctx, w.Admin, org); err != nil || len(all) != 1 || all[0].State != mailqueue.Delivered {
		t.Errorf("%+v %v", all, err)
	}
	invitation := linkIn(t, l, "/join/")
	if x, err := w.People.Invited(ctx, invitation); err != nil || x.Org != org || x.Known {
		t.Errorf("%+v %v", x, err)
	}
	_, carl, err := w.People.Enter(ctx, invitation, "Carl", people.ForConsole, home1, "firefox")
	iamtest.Check(t, err)
	if p, err := w.People.Person(ctx, carl, carl.Principal.ID); err != nil || p.Email != "carl@example.com" || !p.Confirmed {
		t.Errorf("%+v %v", p, err)
	}
	_, err = w.People.Invited(ctx, invitation)
	iamtest.WantCode(t, err, errs.Unauthenticated)

	i.Mailed, i.Email = false, "dora@example.com"
	_, shown, err = w.People.Invite(ctx, w.Admin, i, 0)
	iamtest.Check(t, err)
	_, dora, err := w.People.Enter(ctx, shown, "Dora", people.ForConsole, home1, "firefox")
	iamtest.Check(t, err)
	if p, err := w.People.Person(ctx, dora, dora.Principal.ID); err != nil || p.Email != "" {
		t.Errorf("an address without a proof: %+v %v", p, err)
	}
	iamtest.Check(t, w.People.SetPassword(ctx, dora, secret.String{}, secret.New(annsPassword))) // it is good once she confirms
	iamtest.Check(t, iamtest.Second(w.People.ConfirmAddress(ctx, dora, secret.New(s.Next(t, "dora@example.com", 0).Code()))))

	i.Mailed, i.Email = true, "stranger@example.com"
	for n := 0; err == nil; n++ {
		if _, _, err = w.People.Invite(ctx, w.Admin, i, 0); n > people.StrangerBurst {
			t.Fatal("no end of letters to a stranger")
		}
	}
	iamtest.WantCode(t, err, errs.Exhausted)
}

// A letter waits until there is a mail server that takes it, and it is to be seen why.
func TestLettersAreSeen(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	s := withMail(t, w)
	s.Refuse("451 try again later")
	a := w.NewPerson(t, "eve")
	email := "eve@example.com"
	iamtest.Check(t, iamtest.Second(w.People.SetMe(ctx, a, people.PersonChange{Email: &email})))
	var waits *people.PendingAddress
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		var err error
		if waits, err = w.People.Pending(ctx, a); err != nil || waits == nil || waits.Problem != "" {
			iamtest.Check(t, err)
			break
		}
	}
	if waits == nil || waits.Email != email || waits.Problem == "" {
		t.Fatalf("%+v", waits)
	}
	all, err := w.People.Letters(ctx, w.Admin, mailqueue.Waiting, "", 10)
	iamtest.Check(t, err)
	if len(all) != 1 || all[0].To != "e…@example.com" || all[0].Error == "" || all[0].Attempts == 0 {
		t.Errorf("%+v", all)
	}
	_, err = w.People.Letters(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "eve"}}, "", "", 10)
	iamtest.WantCode(t, err, errs.Denied)
	s.Refuse("")
	w.Clock.Move(time.Minute)
	iamtest.Check(t, iamtest.Second(w.People.ConfirmAddress(ctx, a, secret.New(s.Next(t, email, 0).Code()))))
}

// What is told of a change is there with the change, or neither.
func TestLetterAndChangeAreOne(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	a, _ := ann(t, w)
	settled(t, w)
	before := sentTo(t, w, a.Principal.ID)
	w.DB.FailCommits(iamtest.ErrDisk)
	iamtest.WantCode(t, w.People.SetPassword(ctx, a, secret.New(annsPassword), secret.New("another long and fine one")), errs.Unavailable)
	w.DB.FailCommits(nil)
	if n := sentTo(t, w, a.Principal.ID); n != before {
		t.Errorf("%d letters about nothing", n-before)
	}
}

// The first administrator gets in again after everything was lost, and is told.
func TestRescue(t *testing.T) {
	t.Parallel()
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	a, s := ann(t, w)
	f, url, err := w.People.AddFactor(ctx, a, "")
	iamtest.Check(t, err)
	iamtest.Check(t, iamtest.Second(w.People.ConfirmFactor(ctx, a, f.ID, secret.New(code(t, url, w.Core().Now())))))
	b, err := w.Rescue(ctx)
	iamtest.Check(t, err)
	if all, err := w.People.Sessions(ctx, a); err != nil || len(all) != 0 {
		t.Errorf("%+v %v", all, err)
	}
	_, again := w.SignIn(t, b.ConsoleCode)
	if again.Principal != a.Principal {
		t.Errorf("%+v", again)
	}
	iamtest.Check(t, w.People.SetPassword(ctx, again, secret.String{}, secret.New("another long and fine one")))
	iamtest.Check(t, iamtest.Third(w.People.AddFactor(ctx, again, "new")))
	awaitSubject(t, w, s, annsEmail, "Your account was rescued")
	if !slices.Contains(w.Records(t), "person.rescue") {
		t.Error("it is not on record")
	}
}
