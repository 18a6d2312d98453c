package mailserver

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// testTimeout lets a test end well before its request does.
const testTimeout = 15 * time.Second

// Test sends an e-mail with the settings in use, and waits until the mail server has taken it.
func (s *Service) Test(ctx context.Context, a iam.Actor, to string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	if err := checkRecipient(to); err != nil {
		return err
	}
	if !s.Sender.Ready() {
		return errNone
	}
	return s.sendTest(ctx, a, s.Sender, to)
}

// Try is Test with the settings that Set would store. It changes nothing.
func (s *Service) Try(ctx context.Context, a iam.Actor, settings Settings, secrets Secrets, to string) error {
	if err := s.mayChange(ctx, a); err != nil {
		return err
	}
	old, err := s.stored(ctx)
	if err != nil {
		return err
	}
	x, err := old.changed(settings, secrets)
	var mistakes iam.Mistakes
	mistakes.Add(err)
	mistakes.Add(checkRecipient(to))
	if err := mistakes.Err(); err != nil {
		return err
	}
	sender, err := x.sender()
	if err != nil {
		return err
	}
	return s.sendTest(ctx, a, sender, to)
}

func checkRecipient(to string) error {
	if mail.CheckAddress(to) != nil {
		return errs.E(errs.Invalid, "recipient must look like name@example.com")
	}
	return nil
}

func (s *Service) sendTest(ctx context.Context, a iam.Actor, sender *mail.Sender, to string) error {
	if wait := s.tests.Take(time.Now(), ratelimit.Bucket[string]{Key: a.Principal.ID, Every: 10 * time.Second, Burst: 10}); wait > 0 {
		return errs.E(errs.Exhausted, "too many test e-mails; try again in %v", wait.Round(time.Second))
	}
	err := s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return a.Record(ctx, tx, "", "mail.test", sender.Config().Server, nil)
	})
	if err != nil {
		return outage.Wrap(err)
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	const text = "This is the test message that an administrator asked for."
	email := mail.Email{ID: rand.Text(), Subject: "KeepMQ can send e-mail", Text: text, HTML: "<p>" + text + "</p>", At: time.Now()}
	err = s.Sender.Try(ctx, sender, to, email)
	if err != nil {
		return errs.E(errs.Conflict, "%s", mail.Explain(err)) // not Unavailable, which clients would retry
	}
	return nil
}
