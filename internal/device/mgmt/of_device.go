package mgmt

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Asked is a request, and what has become of it for one device.
type Asked struct {
	Request
	Progress Progress
}

// Asked lists what a device was asked to do lately, the latest first.
func (s *Service) Asked(ctx context.Context, a iam.Actor, d Name, limit int) (all []Asked, err error) {
	err = s.view(ctx, a, d, func(ctx context.Context, tx *store.Tx) error {
		all = nil
		const of = `FROM management_target WHERE org = $1 AND type = $2 AND device = $3 ORDER BY request DESC LIMIT $4`
		args := []any{d.Org, d.Type, d.ID, limit}
		err := each(ctx, tx, `SELECT `+requestColumns+` FROM management_request r WHERE org = $1 AND id IN (SELECT request `+of+`) ORDER BY id DESC`, args, func(scan func(...any) error) error {
			var x Asked
			err := x.Request.scan(scan)
			all = append(all, x)
			return err
		})
		if err != nil {
			return err
		}
		next := 0 // both are in the same order, and a target has its request
		return each(ctx, tx, `SELECT `+progressColumns+` `+of, args, func(scan func(...any) error) error {
			next++
			return all[next-1].Progress.scan(scan)
		})
	})
	return all, err
}
