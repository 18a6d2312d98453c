package alarm

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// devicesInReach returns a query for the devices that reach covers, as TYPE:ID, and args
// with its own arguments appended. The first argument must be the organisation.
func devicesInReach(reach devices.Reach, args ...any) (string, []any) {
	names, args := reach.Names(args)
	return `SELECT n.type || ':' || n.id FROM (` + names + `) n`, args
}

// withinReach is devicesInReach as a condition on the table alarm. Without a limit it also
// holds for topics and deleted devices.
func withinReach(reach devices.Reach, args ...any) (string, []any) {
	if reach.All() == nil {
		return "TRUE", args
	}
	devices, args := devicesInReach(reach, args...)
	return `source IN (` + devices + `)`, args
}

// rulesWithinReach removes the rules for a device, a type or a group that cover no device
// within reach. It also removes the names of groups that a may not see.
func (s *Service) rulesWithinReach(ctx context.Context, a iam.Actor, org auth.OrgID, reach devices.Reach, rules []Rule) (kept []Rule, err error) {
	if reach.All() == nil {
		return rules, nil
	}
	query, args := devicesInReach(reach, org)
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		devices, err := store.Column[string](ctx, tx, query, args...)
		if err != nil {
			return err
		}
		for _, r := range rules {
			members, err := groupMembers(ctx, tx, org, r.Group)
			if err != nil {
				return err
			}
			forAll := r.Source == "" && r.Type == "" && r.Group == ""
			if forAll || slices.ContainsFunc(devices, func(source string) bool { return r.selects(source, members) }) {
				kept = append(kept, r)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i, r := range kept {
		if r.Group == "" {
			continue
		}
		if _, err := s.Devices.Group(ctx, a, org, r.Group); err != nil {
			kept[i].Group = withheld
		}
	}
	return kept, nil
}

// withheld stands for a part of a rule that the caller may not see.
const withheld = "(withheld)"

// withholdText hides the text that a rule looks for: with an alarm, it would give away the reading.
func (r *Rule) withholdText() {
	if r.Equals != "" {
		r.Equals = withheld
	}
}

// receivable returns the devices whose readings a may see, which may be none.
func (s *Service) receivable(ctx context.Context, a iam.Actor, org auth.OrgID) (access.DeviceSet, error) {
	set, err := s.Access.Receivable(ctx, a, org)
	if errs.CodeOf(err) == errs.Denied {
		return access.DeviceSet{}, nil
	}
	return set, err
}

// redact removes the quoted reading, unless the alarm's device is in receivable.
func (a *Alarm) redact(receivable access.DeviceSet) {
	if !receivable.Has(a.Source) {
		a.Summary = alert.WithoutReading(a.Summary)
	}
}

// mayRead reports whether a has alert:read for an alarm. If the check fails, the answer is no.
func (s *Service) mayRead(ctx context.Context, a iam.Actor, x Alarm) bool {
	ctx, reach, err := s.Devices.Reach(ctx, a, x.org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return false
	}
	within, args := withinReach(reach, x.org, x.ID)
	found, err := s.selectAlarms(ctx, `org = $1 AND id = $2 AND `+within, args...)
	return err == nil && len(found) == 1
}
