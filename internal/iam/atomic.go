package iam

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// pending holds the writes that Atomically has collected.
type pending []func(*store.Tx) ([]Effect, error)

type pendingKey struct{}

// Atomically collects the changes that edit makes with the context it is given, and
// commits them in order in one transaction. Permissions are checked while edit runs,
// so a refused caller never holds the store's write lock.
func (r *Core) Atomically(ctx context.Context, a Actor, org auth.OrgID, edit func(context.Context) error) error {
	var writes pending
	if err := edit(context.WithValue(ctx, pendingKey{}, &writes)); err != nil || len(writes) == 0 {
		return err
	}
	return r.ChangeMany(ForOrg(ctx, org), a, func(tx *store.Tx) ([]Effect, error) {
		var all []Effect
		for _, write := range writes {
			did, err := write(tx)
			if err != nil {
				return nil, err
			}
			all = append(all, did...)
		}
		return all, nil
	})
}
