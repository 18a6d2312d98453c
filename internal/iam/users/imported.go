package users

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/password"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ImportUser creates a user who keeps the password of which hash was made
// elsewhere: with bcrypt, PBKDF2 and SHA-512 (as mosquitto_passwd does; a salted
// SHA-512 as it did before 2.0) or argon2id. At the first connect with it the hash is replaced by one of ours.
// SCRAM works from then on, because its keys are made of the password itself.
func (r *Service) ImportUser(ctx context.Context, a iam.Actor, u records.User, hash secret.String) (records.User, error) {
	made, _, err := r.createUser(ctx, a, u, func() (tokens.Fresh, error) {
		if err := password.Check(hash.Reveal()); err != nil {
			return tokens.Fresh{}, errs.Wrap(errs.Invalid, err, "password_hash must be made with bcrypt (at most cost 14), "+
				"PBKDF2 and SHA-512 (at most 2000000 iterations), argon2id (at most 256 MiB, 16 passes) or mosquitto_passwd")
		}
		sealed, err := r.core.Ring.Seal(tokens.ImportedPurpose+u.Principal().String(), []byte(hash.Reveal()))
		// The token is told to nobody, and so lets nobody in.
		return tokens.Fresh{Token: tokens.NewToken(), Imported: sealed}, err
	})
	return made, err
}

// TakeImported replaces the imported hash of the user that cl names if its
// password is right.
func TakeImported(ctx context.Context, r *Service, cl records.Claim) error {
	p := cl.Principal
	owner, sealed, err := r.imported(ctx, p)
	if err != nil || sealed == nil {
		return err
	}
	stored, err := r.core.Ring.Open(tokens.ImportedPurpose+owner.String(), sealed)
	if err != nil {
		return fmt.Errorf("open imported hash: %w", err)
	}
	good, err := r.checkImported(ctx, string(stored), cl.Token)
	if err != nil || !good || owner != p {
		return err
	}
	f, err := KeepPassword(r, p, cl.Token)
	if err != nil {
		return err
	}
	return r.replaceImported(ctx, cl, f.Scram)
}

// replaceImported puts a hash of cl's password in the place of the imported one.
func (r *Service) replaceImported(ctx context.Context, cl records.Claim, keys []byte) error {
	p := cl.Principal
	errGone := errors.New("somebody else has replaced it")
	a := iam.Actor{Principal: p, Address: iam.AddressText(cl.Address)}
	err := r.core.Change(iam.ForOrg(ctx, cl.Principal.Org), a, func(tx *store.Tx) (iam.Effect, error) {
		const q = `UPDATE mqtt_user SET token_hash = $3, scram = $4, imported = NULL
			WHERE org = $1 AND name = $2 AND imported IS NOT NULL AND NOT disabled`
		res, err := tx.ExecContext(ctx, q, p.Org, p.ID, tokens.HashToken(r.core.Ring, p, cl.Token), iam.OrNull(keys))
		return iam.Effect{Org: p.Org, Action: "user.upgrade", Target: p.ID, Affected: []auth.Principal{p}}, store.Found(res, err, errGone)
	})
	if errors.Is(err, errGone) {
		return nil // a second connection at the same time, or a new password: the hash of ours tells
	}
	return err
}

// imported returns the imported hash of p, sealed, and whose it is. If p has none,
// it is another one's of the organisation, so that an answer takes as long for a
// name that has one as for one that has not; nil: nobody there has.
func (r *Service) imported(ctx context.Context, p auth.Principal) (owner auth.Principal, sealed []byte, err error) {
	const own = `SELECT name, imported FROM mqtt_user WHERE org = $1 AND name = $2 AND imported IS NOT NULL AND NOT disabled`
	const another = `SELECT name, imported FROM mqtt_user WHERE org = $1 AND imported IS NOT NULL ORDER BY name LIMIT 1`
	owner = auth.Principal{Org: p.Org, Kind: auth.User}
	err = r.core.DB.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
		err := tx.QueryRowContext(ctx, own, p.Org, p.ID).Scan(&owner.ID, &sealed)
		if errors.Is(err, sql.ErrNoRows) {
			err = tx.QueryRowContext(ctx, another, p.Org).Scan(&owner.ID, &sealed)
		}
		if errors.Is(err, sql.ErrNoRows) {
			sealed, err = nil, nil
		}
		return errs.While("read imported hash", err)
	})
	return owner, sealed, err
}

// checkImported checks one password at a time: who guesses takes one processor at
// most, and waits.
func (r *Service) checkImported(ctx context.Context, stored string, token secret.String) (bool, error) {
	select {
	case r.importing <- struct{}{}:
		defer func() { <-r.importing }()
	case <-ctx.Done():
		return false, fmt.Errorf("wait to check an imported hash: %w", ctx.Err())
	}
	good, _, err := password.Verify(ctx, stored, token)
	return good, errs.While("check imported hash", err)
}
