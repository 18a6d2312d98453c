package alarm

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// LimitRules returns the rules with Above or Below that apply to a device, in its units.
func (s *Service) LimitRules(ctx context.Context, a iam.Actor, org auth.OrgID, device records.DeviceName) (limits []Rule, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	rules, err := s.rules(ctx, org)
	if err != nil {
		return nil, err
	}
	source := device.Type + ":" + device.ID
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		if _, err := reach.Device(ctx, tx, device.Type, device.ID); err != nil {
			return err
		}
		for _, r := range rules {
			if r.Above == nil && r.Below == nil {
				continue
			}
			var members *devices.Matcher
			if r.hasMembers() {
				if members, err = r.membersAmong(ctx, tx, org, []string{source}); err != nil {
					return err
				}
			}
			if r.selects(source, members) {
				limits = append(limits, r)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i := range limits {
		converted, err := s.ruleOn(ctx, org, &limits[i], source)
		if err != nil {
			return nil, err
		}
		limits[i] = *converted
	}
	return limits, nil
}
