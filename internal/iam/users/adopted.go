package users

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/sasl"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// KeepPassword prepares a password that is in use already, so the rules for choosing one do not apply.
// It takes a millisecond or more: call it before a transaction.
func KeepPassword(r *Service, p auth.Principal, password secret.String) (tokens.Fresh, error) {
	keys, err := sasl.NewKeys(password.Reveal(), r.tokens.SaltOf(p))
	if errors.Is(err, sasl.ErrPrepare) {
		return tokens.Fresh{Token: password}, nil // SCRAM cannot express such a password
	}
	if err != nil {
		return tokens.Fresh{}, err
	}
	scram, err := r.tokens.SealKeys(p, keys)
	return tokens.Fresh{Token: password, Scram: scram}, err
}

// InsertAdopted stores a user that a login service has accepted. It has exactly the given
// rules, even if neither it nor its organisation has any.
func InsertAdopted(ctx context.Context, r *Service, tx *store.Tx, u records.User, f tokens.Fresh) error {
	clients, err := records.NameAsClientID(ctx, tx, u.Org, u.Name)
	if err != nil {
		return err
	}
	u.Clients, u.Created = clients, r.core.Now()
	return r.storeUser(ctx, tx, &u, f)
}
