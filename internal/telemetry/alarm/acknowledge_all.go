package alarm

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// acknowledgeFor is how long one call of AcknowledgeAll works, so that no request times out.
const acknowledgeFor = 5 * time.Second

const activeAfter = `SELECT source FROM alarm WHERE org = $1 AND rule = $2 AND cleared_at = 0 AND state = 'active' AND source > $3
	ORDER BY source LIMIT $4`

// An Acknowledgement is for all active alarms of a rule, on some or all devices.
type Acknowledgement struct {
	Rule    string
	Devices selector.Selector
	Comment string
	After   string // the value of next that the previous call returned

	// Preview, if it is set, gets the devices whose alarms would be acknowledged, and nothing is changed.
	Preview *devices.Sample
}

// AcknowledgeAll acknowledges alarms within the caller's reach, in batches that are each authorised and audited.
// It returns their number. Unless next is "", there are more: call it again with that as After.
func (s *Service) AcknowledgeAll(ctx context.Context, a iam.Actor, org auth.OrgID, x Acknowledgement) (total int64, next string, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertWrite, rbac.SomeDevices)
	if err != nil {
		return 0, "", err
	}
	if !safetext.IsLine(x.Comment, 500) || !safetext.IsLine(x.Rule, 80) || !safetext.IsLine(x.After, 1024) {
		return 0, "", errs.E(errs.Invalid, "the comment must be one line of at most 500 characters, the rule of 80, and after of 1024")
	}
	if reach.All() == nil { // others must not learn which rules exist
		if _, err := s.rule(ctx, org, x.Rule); err != nil {
			return 0, "", err
		}
	}
	if err := s.checkCondition(ctx, a, org, x.Devices.Where); err != nil {
		return 0, "", err
	}
	began := s.now()
	for {
		chosen, err := s.acknowledgeable(ctx, a, org, x.Devices)
		if err != nil {
			return total, "", err
		}
		sources, err := store.Column[string](ctx, s.DB, activeAfter, org, x.Rule, x.After, s.batch)
		if err != nil {
			return total, "", err
		}
		if len(sources) == 0 {
			break
		}
		x.After = sources[len(sources)-1]
		sources = slices.DeleteFunc(sources, func(source string) bool { return !chosen.Has(source) })
		if x.Preview != nil {
			x.Preview.AddSources(sources)
			continue
		}
		if len(sources) == 0 {
			continue
		}
		n, err := s.acknowledgeBatch(ctx, a, org, x, sources)
		if err != nil {
			return total, "", err
		}
		total += n
		if s.now().Sub(began) >= acknowledgeFor {
			return total, sources[len(sources)-1], nil // never a device beyond the caller's reach
		}
	}
	everyDevice := reach.All() == nil && x.Devices.IsZero()
	if !everyDevice || x.Preview != nil {
		return total, "", nil
	}
	return total, "", s.acknowledgeStorm(ctx, a, org, x.Rule)
}

// checkCondition refuses a condition that uses a name which does not exist among the devices that the actor may read.
func (s *Service) checkCondition(ctx context.Context, a iam.Actor, org auth.OrgID, where string) error {
	if where == "" {
		return nil
	}
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return err
	}
	return reach.CheckCondition(ctx, s.DB, where)
}

// acknowledgeable returns the chosen devices for which the actor has alert:write. A condition also needs device:read.
func (s *Service) acknowledgeable(ctx context.Context, a iam.Actor, org auth.OrgID, chosen selector.Selector) (devices.Matcher, error) {
	needed := []rbac.Permission{rbac.AlertWrite}
	if chosen.Where != "" {
		needed = append(needed, rbac.DeviceRead)
	}
	all := devices.Matcher{Type: chosen.Type}
	for _, permission := range needed {
		ctx, reach, err := s.Devices.Reach(ctx, a, org, permission, rbac.SomeDevices)
		if err != nil {
			return all, err
		}
		m, err := s.Devices.Matcher(ctx, reach, chosen)
		if err != nil {
			return all, err
		}
		all.Within = append(all.Within, m.Within...)
	}
	return all, nil
}

func (s *Service) acknowledgeBatch(ctx context.Context, a iam.Actor, org auth.OrgID, x Acknowledgement, sources []string) (total int64, err error) {
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		total = 0
		for some := range slices.Chunk(sources, rowsAtOnce) {
			n, err := s.acknowledgeRows(ctx, tx, a, org, x, some)
			if err != nil {
				return err
			}
			total += int64(n)
		}
		if total == 0 {
			return nil
		}
		tx.Announce(store.Change{Org: string(org), Kind: store.Alarms})
		tx.OnCommit(s.wake)
		detail := map[string]any{"rule": x.Rule, "comment": x.Comment, "count": total, "devices": x.Devices.String()}
		return a.Record(ctx, tx, org, "alarm.acknowledge", x.Rule, detail)
	})
	return total, err
}

func (s *Service) acknowledgeRows(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, x Acknowledgement, sources []string) (int, error) {
	type row struct {
		id      string
		grouped bool
	}
	q := iam.Statement{Args: []any{org, x.Rule, s.now().UnixMicro(), a.Principal.String()}}
	query := `UPDATE alarm SET state = 'acknowledged', acked_at = $3, acked_by = $4
		WHERE org = $1 AND rule = $2 AND cleared_at = 0 AND state = 'active' AND ` + q.In("source", sources) + ` RETURNING id, grouped`
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.id, &r.grouped} }, query, q.Args...)
	if err != nil {
		return 0, err
	}
	for _, r := range rows {
		if x.Comment != "" { // it is sealed for each row
			comment := sealed.AlarmComment.Arg(x.Comment, org, r.id)
			if err := sealed.Exec(ctx, tx, `UPDATE alarm SET comment = $3 WHERE org = $1 AND id = $2`, org, r.id, comment); err != nil {
				return 0, err
			}
		}
		if r.grouped {
			continue
		}
		if err := s.Alerts.AlarmAcknowledged(ctx, tx, org, r.id, a.Principal); err != nil {
			return 0, err
		}
	}
	return len(rows), nil
}

// acknowledgeStorm acknowledges the alert of a rule's storm, if there is one.
func (s *Service) acknowledgeStorm(ctx context.Context, a iam.Actor, org auth.OrgID, rule string) error {
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		ids, err := store.Column[string](ctx, tx, `SELECT alert FROM alarm_storm WHERE org = $1 AND rule = $2 AND notified > 0`, org, rule)
		if err != nil || len(ids) == 0 {
			return err
		}
		if err := s.Alerts.StormAcknowledged(ctx, tx, org, ids[0], a.Principal); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "alert.acknowledged", ids[0], nil)
	})
}
