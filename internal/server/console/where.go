package console

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// checkKeys refuses a condition with a key of the metadata that no device has. With !=, it would choose all devices.
func (s *server) checkKeys(ctx context.Context, actor iam.Actor, org auth.OrgID, where string) error {
	condition, err := selector.Parse(where)
	if err != nil {
		return err
	}
	for _, key := range condition.ExpectedKeys() {
		counts, err := s.Inventory.Count(ctx, actor, org, inventory.Filter{Where: key + " exists"})
		if err != nil {
			return optional(err) // the request that takes the condition checks the permissions
		}
		if counts.Total == 0 {
			return errs.E(errs.Invalid, "no device has %s; check its spelling and case, or also test it with exists", key)
		}
	}
	return nil
}
