package mgmt

import (
	"context"
	"database/sql"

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
	err = s.viewSince(ctx, a, d, func(ctx context.Context, tx *store.Tx, since int64) (err error) {
		all = nil
		const of = `FROM management_target WHERE org = $1 AND type = $2 AND device = $3 AND ` + requestedSince + ` ORDER BY request DESC LIMIT $4`
		args := []any{d.Org, d.Type, d.ID, limit, since}
		q := `SELECT ` + requestColumns + ` FROM management_request r WHERE org = $1 AND id IN (SELECT request ` + of + `) ORDER BY id DESC`
		all, err = store.List(ctx, tx, func(x *Asked, row store.Scanner) error {
			return x.Request.scan(row)
		}, q, args...)
		if err != nil {
			return err
		}
		next := 0 // both are in the same order, and a target has its request
		query := `SELECT ` + progressColumns + ` ` + of
		return store.Each(ctx, tx, func(rows *sql.Rows) error {
			next++
			return all[next-1].Progress.scan(rows)
		}, query, args...)
	})
	return all, err
}
