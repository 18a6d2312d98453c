package hub

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// deleted is the stored state of a fleet that is no longer visible, but still has rows to be deleted.
const deleted = "deleted"

// DeleteFleet deletes a fleet. Its devices keep their versions and their variables.
func (s *Service) DeleteFleet(ctx context.Context, a iam.Actor, org auth.OrgID, name string) error {
	return s.withFleet(ctx, a, org, name, rbac.DeviceManage, func(ctx context.Context, tx *store.Tx, f fleet) error {
		f.state = deleted
		if err := f.save(ctx, tx); err != nil {
			return err
		}
		if err := s.purge(ctx, tx, org, f.name); err != nil {
			return err
		}
		for _, x := range []alert.Alert{haltedAlert(f), invalidAlert(f, "", "")} {
			if err := s.Alerts.Follow(ctx, tx, x, alert.Resolved); err != nil {
				return err
			}
		}
		if err := dropSkeletons(ctx, tx, org); err != nil {
			return err
		}
		return f.record(ctx, tx, a, "edge.fleet.delete", map[string]any{})
	})
}

// purge deletes some rows of a deleted fleet, and with the last of them the fleet.
func (s *Service) purge(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) error {
	limit := int64(10 * s.batch) // deleting a row is much cheaper than its round
	n, err := store.Affected(ctx, tx, `DELETE FROM edge_fleet_device WHERE org = $1 AND fleet = $2 AND (type, device) IN
		(SELECT type, device FROM edge_fleet_device WHERE org = $1 AND fleet = $2 ORDER BY type, device LIMIT $3)`, org, name, limit)
	if err != nil || n == limit {
		return err
	}
	return store.Exec(ctx, tx, `DELETE FROM edge_fleet WHERE org = $1 AND name = $2`, org, name)
}

// purgeDeleted calls purge once for each deleted fleet, and reports whether there was one.
func (s *Service) purgeDeleted(ctx context.Context) (busy bool, _ error) {
	heads, err := store.Collect(store.ForAll(ctx), s.DB, (*fleetHead).fields, selectHeads+`WHERE f.state = $1`, deleted)
	if err != nil {
		return false, err
	}
	for _, h := range heads {
		ctx := store.ForOrg(ctx, string(h.org))
		err := s.DB.Update(ctx, func(tx *store.Tx) error {
			if gone, err := isDeleted(ctx, tx, h.org, h.name); err != nil || !gone { // a restore may have brought it back
				return err
			}
			return s.purge(ctx, tx, h.org, h.name)
		})
		if err != nil {
			return false, fmt.Errorf("delete fleet %s of %s: %w", h.name, h.org, err)
		}
	}
	return len(heads) > 0, nil
}

func isDeleted(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (bool, error) {
	return store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM edge_fleet WHERE org = $1 AND name = $2 AND state = $3)`, org, name, deleted)
}
