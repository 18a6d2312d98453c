package alarm

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Transition is an alarm that was raised or has cleared.
type Transition struct {
	Source string // "" if the alarm ends because its device was deleted
	Firing bool
	At     time.Time // when its reading arrived. That is in the past if a queue is read again, as after a restore
	// Unrecovered says that the alarm has cleared although its condition may still hold, as when its rule is deleted.
	Unrecovered bool
}

// isUnrecovered reports whether c clears an alarm without a reading that is within the rule. After a limit was moved, there is such a reading.
func (c change) isUnrecovered() bool {
	limitMoved := c.reason == reasonEdited && c.reading != nil
	return c.reason != "" && !limitMoved
}

func (s *Service) reportTransitions(ctx context.Context, tx *store.Tx, org auth.OrgID, rule string, changes ...change) error {
	if s.OnTransition == nil || len(changes) == 0 {
		return nil
	}
	all := make([]Transition, len(changes))
	for i, c := range changes {
		all[i] = Transition{Source: c.source, Firing: c.firing, At: s.now(), Unrecovered: c.isUnrecovered()}
		if c.byEvent && c.reading != nil && c.reading.Arrived != 0 {
			all[i].At = time.UnixMilli(c.reading.Arrived)
		}
		if c.reason == reasonDeviceDeleted || c.reason == reasonHandedOver {
			all[i].Source = ""
		}
	}
	return s.OnTransition(ctx, tx, org, rule, all)
}

// AnyFiring reports whether a rule has an alarm within reach that has not cleared.
func (s *Service) AnyFiring(ctx context.Context, org auth.OrgID, reach devices.Reach, rule string) (bool, error) {
	query, args := `SELECT 1 FROM alarm WHERE org = $1 AND rule = $2 AND cleared_at = 0`, []any{org, rule}
	if reach.Limited() {
		var names string
		names, args = reach.Names(args)
		query += ` AND source IN (SELECT n.type || ':' || n.id FROM (` + names + `) AS n)`
	}
	return store.Value[bool](ctx, s.DB, `SELECT EXISTS (`+query+`)`, args...)
}

// RuleSelector returns the devices that a rule watches, if the actor may know that the rule exists. Some may be outside the actor's reach.
func (s *Service) RuleSelector(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (selector.Selector, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return selector.Selector{}, err
	}
	r, err := s.ruleWithinReach(ctx, a, org, reach, name)
	if err != nil {
		return selector.Selector{}, err
	}
	isGone, err := r.groupIsGone(ctx, s.DB, org)
	if err != nil {
		return selector.Selector{}, err
	}
	if isGone {
		r.Group = records.GoneGroupName(r.Group)
	}
	x := selector.Selector{Type: r.Type, Group: r.Group, Where: r.Where}
	if r.Source != "" {
		x.Devices = []records.DeviceName{records.SplitName(r.Source)}
	}
	return x, nil
}
