package people

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// LetterTest is the kind of a letter that only shows that it arrives.
const LetterTest = "test"

// TryMail sends an administrator of the installation an e-mail that says nothing, to see
// whether it arrives. What became of it is in Letters.
func (r *Service) TryMail(ctx context.Context, a iam.Actor) (to string, err error) {
	if err := a.MayAdminister(); err != nil {
		return "", err
	}
	if r.core.Post == nil {
		return "", errNoMail
	}
	if a.Principal.Kind != auth.Person {
		return "", errs.E(errs.Denied, "only a person gets e-mail")
	}
	if d := r.tries.take(r.core.Now(), try{"test e-mails to " + a.Principal.ID, time.Minute, 5}); d > 0 {
		return "", errs.E(errs.Exhausted, "too many test e-mails; try again in %v", d.Round(time.Second))
	}
	err = r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "mail.test", Target: a.Principal.ID}
		p, err := records.ReadPerson(ctx, tx, a.Principal.ID)
		if err != nil {
			return e, err
		}
		if to = p.Email; !p.Confirmed {
			return e, errs.E(errs.Conflict, "your e-mail address is missing or not confirmed; check it under Your account")
		}
		_, err = r.core.Post.Queue(ctx, tx, mailqueue.Letter{Person: p.ID, Kind: LetterTest, To: to, Until: r.core.Now().Add(time.Hour), Content: mailqueue.Content{
			Subject: "KeepMQ can send e-mail", Text: []string{"This is the test message you asked for."}}})
		return e, err
	})
	return to, err
}
