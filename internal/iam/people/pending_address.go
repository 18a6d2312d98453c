package people

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxPendingLogins bounds the passwords that one sign-in is compared with. Anybody can claim an address.
const maxPendingLogins = 3

// pendingHash returns the value of person.pending_hash for an address.
func pendingHash(tx *store.Tx, email string) string {
	return sealed.PersonEmail.Hash(tx, strings.ToLower(email))
}

func readPendingHash(ctx context.Context, tx *store.Tx, person string) (string, error) {
	hash, err := store.Value[string](ctx, tx, `SELECT pending_hash FROM person WHERE id = $1`, person)
	return hash, errs.While("read pending address", err)
}

// notePending lets a person who has no address sign in with one that they have yet to confirm.
// The address stays free for others, and the person does not learn whether somebody has it.
func notePending(ctx context.Context, tx *store.Tx, person, email string) error {
	err := store.Exec(ctx, tx, `UPDATE person SET pending_hash = $2 WHERE id = $1 AND email = ''`, person, pendingHash(tx, email))
	return errs.While("note pending address", err)
}

// logInPending is logIn for the accounts that have yet to confirm the address email.
func (r *Service) logInPending(ctx context.Context, email string, l Login, address, userAgent string) (secret.String, iam.Actor, error) {
	all, err := store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) ([]knownLogin, error) {
		return readPendingLogins(ctx, tx, email)
	})
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	for _, k := range all {
		token, a, err := r.logIn(ctx, k, l, address, userAgent)
		if !errors.Is(err, errBadLogin) {
			return token, a, err
		}
	}
	return secret.String{}, iam.Actor{}, errBadLogin
}

func readPendingLogins(ctx context.Context, tx *store.Tx, email string) ([]knownLogin, error) {
	const q = `SELECT id FROM person WHERE pending_hash = $1 AND email = '' AND password <> '' ORDER BY created_at, id LIMIT $2`
	ids, err := store.Column[string](ctx, tx, q, pendingHash(tx, email), maxPendingLogins)
	if err != nil {
		return nil, fmt.Errorf("look for pending addresses: %w", err)
	}
	var all []knownLogin
	for _, id := range ids {
		var k knownLogin
		k.person, k.password, err = readPassword(ctx, tx, id)
		if err != nil {
			return nil, err
		}
		k.person.Email = email // which gets a new code if the last one has expired
		k.factors, err = records.HasFactor(ctx, tx, id)
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}
