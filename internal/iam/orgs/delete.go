package orgs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// maxDeletedAtOnce is how many devices may be deleted in the transaction that deletes their organisation.
	// More would hold up the changes of all other organisations, revocations too.
	maxDeletedAtOnce = 2000
	deleteBatch      = 500
)

var errDeleting = errs.E(errs.Conflict, "the organisation is disabled, and the server is still deleting it; keepmq org list shows when it is gone")

// DeleteOrg deletes an organisation with everything in it, and shreds its data key. Data that was sealed with
// that key can never be read again, not even from a backup. The organisation's id is never reused. For a large
// organisation it only begins the deletion, which Run completes, and waits for that as long as ctx allows.
func (r *Service) DeleteOrg(ctx context.Context, a iam.Actor, id auth.OrgID) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	const q = `SELECT deleting, restoring <> '' OR (SELECT COUNT(*) FROM device WHERE org = $1) > $2 FROM org WHERE id = $1`
	ctx = iam.ForOrg(ctx, id)
	var begun, large bool
	err := r.core.View(ctx, func(tx *store.Tx) error {
		return store.NoRow(tx.QueryRowContext(ctx, q, id, maxDeletedAtOnce).Scan(&begun, &large), iam.NoOrg(id))
	})
	switch {
	case err != nil:
		return err
	case !begun && !large:
		return r.deleteAtOnce(ctx, a, id)
	case !begun:
		if err := r.beginDeletion(ctx, a, id); err != nil {
			return err
		}
	}
	r.deletions.Notify()
	return r.awaitDeletion(ctx, id)
}

func (r *Service) beginDeletion(ctx context.Context, a iam.Actor, id auth.OrgID) error {
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: id, Action: "org.disable", Target: string(id), Detail: map[string]any{"deleting": true},
			Certificates: true, Affected: []auth.Principal{{Org: id}}}
		return e, store.Exec(ctx, tx, `UPDATE org SET disabled = TRUE, deleting = TRUE WHERE id = $1`, id)
	})
}

// awaitDeletion returns errDeleting if it runs out of time, a little before ctx does.
func (r *Service) awaitDeletion(ctx context.Context, id auth.OrgID) error {
	for sleep.For(ctx, 100*time.Millisecond) {
		exists, err := store.Read(ctx, r.core, func(tx *store.Tx) (bool, error) { return records.OrgExists(ctx, tx, id) })
		if err != nil || !exists {
			return err
		}
		if end, ok := ctx.Deadline(); ok && time.Until(end) < 3*time.Second {
			break
		}
	}
	return errDeleting
}

// Run completes the deletions of large organisations until ctx ends, also those from before a restart.
// large is resource.Tables.Large of all resources.
func (r *Service) Run(ctx context.Context, large map[string]string) {
	deleteAll := func(ctx context.Context) error {
		ids, err := store.Column[auth.OrgID](store.ForAll(ctx), r.core, `SELECT id FROM org WHERE deleting`)
		for _, id := range ids {
			err = errors.Join(err, r.deleteInBatches(iam.ForOrg(ctx, id), id, large))
		}
		return err
	}
	background.Run(ctx, r.core.Log, background.Job{
		Do:      deleteAll,
		AtStart: true,
		Wake:    r.deletions,
		Retry:   background.RetryAfter(time.Second),
		Failure: "cannot delete an organisation; trying again",
	})
}

func (r *Service) deleteInBatches(ctx context.Context, id auth.OrgID, large map[string]string) error {
	for _, table := range slices.Sorted(maps.Keys(large)) {
		q := fmt.Sprintf(`DELETE FROM %[1]s WHERE org = $1 AND (%[2]s) IN (SELECT %[2]s FROM %[1]s WHERE org = $1 ORDER BY %[2]s LIMIT $2)`,
			table, large[table])
		for deleted := int64(deleteBatch); deleted >= deleteBatch; {
			err := r.core.DB.Update(ctx, func(tx *store.Tx) (err error) {
				deleted, err = store.Affected(ctx, tx, q, id, deleteBatch)
				return err
			})
			if err != nil {
				return fmt.Errorf("empty %s: %w", table, err)
			}
		}
	}
	return r.deleteAtOnce(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "deletion"}}, id)
}

func (r *Service) deleteAtOnce(ctx context.Context, a iam.Actor, id auth.OrgID) error {
	forget, err := r.core.Issuer.Forget(ctx, id)
	if errs.CodeOf(err) == errs.NotFound {
		return iam.NoOrg(id)
	}
	if err != nil {
		return iam.Outage.Wrap(err)
	}
	return r.core.Change(iam.ForOrg(ctx, id), a, func(tx *store.Tx) (iam.Effect, error) {
		tx.OnCommit(forget)
		e := iam.Effect{Org: id, Action: "org.delete", Target: string(id), Gates: true, Locks: true, Types: true, Names: true, Certificates: true,
			Affected: []auth.Principal{{Org: id}}}
		// The devices go first: their types must not go before them.
		if _, err := tx.ExecContext(ctx, `DELETE FROM device WHERE org = $1`, id); err != nil {
			return e, fmt.Errorf("delete devices: %w", err)
		}
		res, err := tx.ExecContext(ctx, `DELETE FROM org WHERE id = $1`, id)
		if err := store.Found(res, err, iam.NoOrg(id)); err != nil {
			return e, err
		}
		if r.core.DeleteOrgRows != nil {
			if err := r.core.DeleteOrgRows(ctx, tx, id); err != nil {
				return e, err
			}
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM lockout WHERE org = $1`, id); err != nil {
			return e, fmt.Errorf("delete locks: %w", err)
		}
		if err := records.RetireOrg(ctx, tx, id, r.core.Now()); err != nil {
			return e, fmt.Errorf("retire organisation id: %w", err)
		}
		return e, errs.While("shred data key", r.core.Ring.Delete(ctx, tx, id))
	})
}
