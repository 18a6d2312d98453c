package formerdefaults

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Clear lifts the limits of older organisations that nobody chose.
func Clear(ctx context.Context, db store.DB) error {
	orgs, err := store.Column[auth.OrgID](ctx, db, `SELECT id FROM org WHERE check_defaults`)
	if err != nil {
		return err
	}
	var failures []error
	for _, org := range orgs {
		failures = append(failures, db.Update(ctx, func(tx *store.Tx) error { return clearOrg(ctx, tx, org) }))
	}
	return errors.Join(failures...)
}

func clearOrg(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	var choices Choices
	for _, action := range Actions {
		err := audit.EachWithAction(ctx, tx, org, action, func(r audit.Record) error {
			choices.Add(r.Action, r.Target, r.Detail)
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := limits.Unset(ctx, tx, org, choices.UnchosenLimits); err != nil {
		return err
	}
	topics, err := records.ReadTableSpec(ctx, tx, org)
	if err != nil {
		return err
	}
	for typ, m := range topics.Types {
		if m == nil || !choices.UnchosenRegister(typ, m.Register) {
			continue
		}
		m.Register = mapping.DefaultRegister
		if err := store.Exec(ctx, tx, `UPDATE device_type SET mapping = $3 WHERE org = $1 AND id = $2`, org, typ, records.MappingText(m)); err != nil {
			return err
		}
	}
	return store.Exec(ctx, tx, `UPDATE org SET check_defaults = FALSE WHERE id = $1`, org)
}
