package people

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// errBadDisown says that a link to say "it was not me" is not good.
var errBadDisown = errs.E(errs.Unauthenticated, "the link is wrong, was used or is too old; ask for a new password instead")

// Disown is for somebody who was told of something that they did not do. They are
// signed out everywhere, every device has to be confirmed again, and a link for a new
// password is sent to the address that was told. If that was taken from them, it is
// theirs again; if a first second factor was added, it is gone, since it would keep
// them out. An address that only a sign-in provider has verified gets no link for a password.
func (r *Service) Disown(ctx context.Context, link secret.String, address string) error {
	if !r.core.Post.Ready() {
		return errNoMail
	}
	from := try{"disown from " + network(address), sourceEvery, sourceBurst}
	if d := r.tries.take(r.core.Now(), from); d > 0 {
		return tooMany(d)
	}
	err := r.core.Change(store.ForAll(ctx), iam.Actor{Address: address}, func(tx *store.Tx) (iam.Effect, error) {
		c, err := r.takeMailed(ctx, tx, mailedDisown, "", link, errBadDisown)
		if err != nil {
			return iam.Effect{}, err
		}
		p, err := records.ReadPerson(ctx, tx, c.person)
		if err == nil && p.Disabled {
			err = errBadDisown
		}
		if err != nil {
			return iam.Effect{}, err
		}
		e := iam.Effect{By: auth.Principal{Kind: auth.Person, ID: p.ID}, Action: "account.disown", Target: p.ID, Detail: map[string]any{}}
		isOwn := c.restores || p.Confirmed && p.Email == c.address
		if !isOwn {
			provided, err := providedAddress(ctx, tx, p.ID)
			if err != nil {
				return e, err
			}
			if provided != c.address {
				return e, errBadDisown // who has that address is nobody here any more
			}
		}
		if c.restores && p.Email != c.address {
			if err := r.restoreAddress(ctx, tx, p, c, &e); err != nil {
				return e, err
			}
		}
		if c.factor != "" {
			if err := r.disownFactor(ctx, tx, p.ID, c.factor, &e); err != nil {
				return e, err
			}
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM person_known WHERE person = $1`, p.ID); err != nil {
			return e, fmt.Errorf("forget devices: %w", err)
		}
		if err := disownJoins(ctx, tx, p.ID, &e); err != nil {
			return e, err
		}
		if err := EndOthers(ctx, r, tx, iam.Actor{Principal: e.By}, &e); err != nil {
			return e, err
		}
		if !isOwn {
			return e, nil
		}
		return e, r.sendReset(ctx, tx, p.ID, c.address, address)
	})
	if err == nil {
		r.tries.back(r.core.Now(), from)
	}
	return err
}

// restoreAddress gives p back the address that was taken from them. Links that went
// to others since are good no more, since whoever took it could take it again; and a
// first second factor that only they were told of is gone.
func (r *Service) restoreAddress(ctx context.Context, tx *store.Tx, p records.Person, c mailedCode, e *iam.Effect) error {
	e.Detail["email"], e.Detail["before_email"] = c.address, p.Email
	if err := takeAddress(ctx, tx, p.ID, c.address, e); err != nil {
		return err
	}
	type sent struct {
		hash            []byte
		address, factor string
		created         int64
	}
	const q = `SELECT hash, address, factor, created_at FROM mailed_code WHERE person = $1 AND created_at >= $2`
	since, err := store.Collect(ctx, tx, func(s *sent) []any { return []any{&s.hash, &s.address, &s.factor, &s.created} }, q, p.ID, c.created)
	if err != nil {
		return fmt.Errorf("read codes: %w", err)
	}
	for _, s := range since {
		address, err := sealed.MailedCodeAddress.Open(ctx, tx, s.address, p.ID, s.created)
		if err != nil {
			return err
		}
		if address == c.address {
			continue
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM mailed_code WHERE hash = $1`, s.hash); err != nil {
			return fmt.Errorf("delete code: %w", err)
		}
		if s.factor == "" {
			continue
		}
		if err := r.disownFactor(ctx, tx, p.ID, s.factor, e); err != nil { // p was not told of it
			return err
		}
	}
	return nil
}

// disownFactor takes away a factor, if it is still there.
func (r *Service) disownFactor(ctx context.Context, tx *store.Tx, person, factor string, e *iam.Effect) error {
	e.Detail["factor"] = factor
	err := r.dropFactor(ctx, tx, person, factor, e)
	if errs.CodeOf(err) == errs.NotFound {
		return nil
	}
	return err
}
