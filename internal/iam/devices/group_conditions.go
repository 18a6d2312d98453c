package devices

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A groupMove is what a change of devices means for one group with a condition.
type groupMove struct {
	group     string
	condition selector.Condition
	in, out   []records.DeviceName
}

// groupsWithConditions returns an empty move for each group that follows its devices.
func groupsWithConditions(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]groupMove, error) {
	const q = `SELECT id, condition FROM resource_group WHERE org = $1 AND condition <> '' AND state <> 'deleting' ORDER BY id`
	var moves []groupMove
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var group, where string
		if err := rows.Scan(&group, &where); err != nil {
			return err
		}
		condition, err := selector.Parse(where)
		moves = append(moves, groupMove{group: group, condition: condition})
		return err
	}, q, org)
	return moves, errs.While("read the conditions of groups", err)
}

// regroup moves changed or new devices into the groups whose conditions they meet, and out of the others.
// That commits with the change, so a group is never behind its devices. It returns the moves that it has made.
func (r *Service) regroup(ctx context.Context, tx *store.Tx, org auth.OrgID, names ...records.DeviceName) ([]groupMove, error) {
	moves, err := groupsWithConditions(ctx, tx, org)
	if err != nil || len(moves) == 0 {
		return nil, err
	}
	for _, name := range names {
		if err := planMoves(ctx, tx, org, name, moves); err != nil {
			return nil, err
		}
	}
	moves = slices.DeleteFunc(moves, func(m groupMove) bool { return len(m.in)+len(m.out) == 0 })
	for _, m := range moves {
		if err := r.move(ctx, tx, org, m.group, m.in, m.out); err != nil {
			return nil, err
		}
	}
	return moves, nil
}

// planMoves adds one device to the moves that it takes part in.
func planMoves(ctx context.Context, tx *store.Tx, org auth.OrgID, name records.DeviceName, moves []groupMove) error {
	d, err := records.ReadDevice(ctx, tx, org, name.Type, name.ID)
	if err != nil {
		return err
	}
	groups, err := store.Column[string](ctx, tx, records.GroupsOfDevice, org, name.Type, name.ID)
	if err != nil {
		return errs.While("list groups of device", err)
	}
	device := selector.DeviceOf(d)
	for i := range moves {
		m := &moves[i]
		matches, isMember := m.condition.Matches(device), slices.Contains(groups, m.group)
		switch {
		case matches && !isMember:
			m.in = append(m.in, name)
		case !matches && isMember:
			m.out = append(m.out, name)
		}
	}
	return nil
}

// regroupChanged is regroup for the change e of one device, whose audit record then names the groups.
// An account that is limited to groups cannot move a device across the border of others by editing it.
func (r *Service) regroupChanged(ctx context.Context, tx *store.Tx, by Reach, name records.DeviceName, e *iam.Effect) error {
	edited := e.Action == "device.describe" || e.Action == "device.attach" || e.Action == "device.detach"
	if !edited && e.Action != "device.disable" && e.Action != "device.enable" {
		return nil
	}
	moves, err := r.regroup(ctx, tx, e.Org, name)
	if err != nil || len(moves) == 0 {
		return err
	}
	var joined, left []string
	for _, m := range moves {
		if edited && !m.condition.UsesInfo && !by.CoversGroup(m.group) {
			return errs.E(errs.Denied, "this would move the device into or out of a group that is not yours; ask somebody whose rights are not limited")
		}
		if len(m.in) > 0 {
			joined = append(joined, m.group)
		} else {
			left = append(left, m.group)
		}
	}
	if e.Detail == nil {
		e.Detail = map[string]any{}
	}
	e.Detail["joined"] = strings.Join(joined, " ")
	e.Detail["left"] = strings.Join(left, " ")
	return nil
}
