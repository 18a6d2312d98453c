package alarm

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// During returns the alarms that were active at any time in a half-open interval, oldest first. It includes those within the actor's reach
// whose source chosen accepts; chosen must not use the database. pruned reports that older alarms may have been deleted to make room.
func (s *Service) During(
	ctx context.Context, a iam.Actor, org auth.OrgID, from, to time.Time, chosen func(source string) bool,
) (all []Alarm, pruned bool, _ error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return nil, false, err
	}
	readings, err := s.receivable(ctx, a, org)
	if err != nil {
		return nil, false, err
	}
	former, err := s.receivedBefore(ctx, a, org)
	if err != nil {
		return nil, false, err
	}
	within, tenures, err := s.pastOf(ctx, org, reach)
	if err != nil {
		return nil, false, err
	}
	var ids []string
	const stood = `SELECT id, source, raised_at / 1000 FROM alarm WHERE org = $1 AND raised_at < $3 AND (cleared_at = 0 OR cleared_at > $2) ORDER BY raised_at, id`
	err = store.Each(ctx, s.DB, func(rows *sql.Rows) error {
		var id, source string
		var raised int64
		if err := rows.Scan(&id, &source, &raised); err != nil {
			return err
		}
		if within.Has(source) && !tenures.Hides(source, raised) && chosen(source) {
			ids = append(ids, id)
		}
		return nil
	}, stood, org, from.UnixMicro(), to.UnixMicro())
	if err != nil {
		return nil, false, err
	}
	for some := range slices.Chunk(ids, rowsAtOnce) {
		q := iam.Statement{Args: []any{org}}
		where := `org = $1 AND ` + q.In("id", some) + ` ORDER BY raised_at, id`
		found, err := s.selectAlarms(ctx, where, q.Args...)
		if err != nil {
			return nil, false, err
		}
		all = append(all, found...)
	}
	for i := range all {
		all[i].redactUnless(readings, former)
	}
	const isFull = `SELECT COUNT(*) >= $2 AND COALESCE(MIN(raised_at), 0) > $3 FROM alarm WHERE org = $1 AND cleared_at > 0`
	pruned, err = store.Value[bool](ctx, s.DB, isFull, org, keepCleared, from.UnixMicro())
	return all, pruned, err
}

// A LimitSet has an organisation's rules with Above or Below, for looking up many devices. The zero LimitSet has none.
type LimitSet struct {
	within    devices.Matcher
	byChannel map[string][]limitRule
}

// A limitRule is a rule with the devices of its group and its condition.
type limitRule struct {
	rule    Rule
	members *devices.Matcher
}

// LimitSet is LimitRules for all devices within a's reach.
func (s *Service) LimitSet(ctx context.Context, a iam.Actor, org auth.OrgID) (LimitSet, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if err != nil {
		return LimitSet{}, err
	}
	within, err := s.Devices.Matcher(ctx, reach, selector.Selector{})
	if err != nil {
		return LimitSet{}, err
	}
	rules, err := s.rules(ctx, org)
	if err != nil {
		return LimitSet{}, err
	}
	set := LimitSet{within: within, byChannel: map[string][]limitRule{}}
	for _, r := range rules {
		if r.Above == nil && r.Below == nil {
			continue
		}
		members, _, err := s.members(ctx, org, &r)
		if err != nil {
			return LimitSet{}, err
		}
		set.byChannel[r.Channel] = append(set.byChannel[r.Channel], limitRule{r, members})
	}
	return set, nil
}

// Range returns the interval in which a source's channel violates no rule, in the channel's own unit. An end without a limit is infinite.
func (set LimitSet) Range(source, channel, unit string) (lowest, highest float64) {
	lowest, highest = math.Inf(-1), math.Inf(1)
	rules := set.byChannel[channel]
	for plain := range reading.PlainNames(channel) {
		rules = slices.Concat(rules, set.byChannel[plain])
	}
	for _, x := range rules {
		if !set.within.Has(source) || !x.rule.selects(source, x.members) {
			continue
		}
		rule := x.rule.on(source, unit)
		if rule.Below != nil {
			lowest = max(lowest, *rule.Below)
		}
		if rule.Above != nil {
			highest = min(highest, *rule.Above)
		}
	}
	return lowest, highest
}
