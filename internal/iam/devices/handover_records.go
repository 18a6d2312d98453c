package devices

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file lists, imports and deletes the records of hand-overs.

// forgetHandovers deletes the hand-overs of a TYPE:ID, when its history is erased or no longer belongs to a device.
func (r *Service) forgetHandovers(ctx context.Context, tx *store.Tx, org auth.OrgID, source string) error {
	const q = `DELETE FROM device_tombstone WHERE org = $1 AND source = $2 AND deleted_at > $3 AND handed_at > 0`
	return r.changeTombstone(ctx, tx, org, records.Tombstone{Source: source}, q)
}

// forgetGroupInHandovers keeps a later group with the same id from seeing the periods of a deleted one.
func (r *Service) forgetGroupInHandovers(ctx context.Context, tx *store.Tx, org auth.OrgID, group string) error {
	sources, err := store.Column[string](ctx, tx, `DELETE FROM handover_group WHERE org = $1 AND group_id = $2 RETURNING source`, org, group)
	for _, source := range sources {
		r.markLineageStale(tx, org, source)
	}
	return errs.While("remove group from hand-overs", err)
}

// Handovers returns a page of a device's hand-overs, ordered by device and date. With the zero name, it covers all existing devices.
func (r *Service) Handovers(ctx context.Context, a iam.Actor, org auth.OrgID, device records.DeviceName, page iam.Page) ([]records.Handover, string, error) {
	const list = "hand-overs"
	if err := r.mayForAll(ctx, a, org, rbac.DeviceRead, rbac.GroupRead); err != nil {
		return nil, "", err
	}
	size, err := page.Size()
	if err != nil {
		return nil, "", err
	}
	after, err := page.Position(list, 2)
	if err != nil {
		return nil, "", err
	}
	afterMade, _ := strconv.ParseInt(after[1], 10, 64) // 0 on the first page
	q := iam.Statement{Args: []any{org}}
	q.And("(p.source, p.deleted_at) > (%s, %s)", after[0], afterMade)
	if device != (records.DeviceName{}) {
		if _, err := r.Device(ctx, a, org, device.Type, device.ID); err != nil {
			return nil, "", err
		}
		q.And("p.source = %s", device.String())
	}
	rest := fmt.Sprintf(`AND (t.source, t.deleted_at) IN (SELECT p.source, p.deleted_at FROM device_tombstone p WHERE p.org = $1 AND p.handed_at > 0 AND %s
		AND NOT EXISTS (SELECT 1 FROM device_tombstone x WHERE x.org = $1 AND x.source = p.source AND x.reused_at = 0)
		ORDER BY p.source, p.deleted_at LIMIT %d)`, strings.Join(q.Where, " AND "), size+1)
	ctx = iam.ForOrg(ctx, org)
	all, err := store.Read(ctx, r.core, func(tx *store.Tx) ([]records.Handover, error) { return records.ReadHandovers(ctx, tx, rest, q.Args...) })
	all, next := iam.Cut(all, size, func(h records.Handover) string { return iam.Cursor(list, h.Source, strconv.FormatInt(h.Made, 10)) })
	return all, next, err
}

// ImportHandover stores a hand-over that was made on another server, and moves nothing. One that is stored already stays as it is.
func (r *Service) ImportHandover(ctx context.Context, a iam.Actor, org auth.OrgID, h records.Handover) error {
	if err := r.MayHandOver(ctx, a, org); err != nil {
		return err
	}
	n := NewHandover{Device: records.SplitName(h.Source), To: h.To, From: slices.Concat(h.From, h.Stayed), Date: time.UnixMilli(h.Date)}
	named := append(strings.Fields(h.To), n.From...)
	if len(slices.Compact(slices.Sorted(slices.Values(named)))) < len(named) {
		return errs.E(errs.Invalid, "to, from and stayed must name each group only once")
	}
	if err := n.check(org, r.core.Now()); err != nil {
		return err
	}
	ctx = iam.ForOrg(ctx, org)
	return Change(ctx, r, a, rbac.DeviceWrite, org, n.Device.Type, n.Device.ID, "device.handover", func(tx *store.Tx, d records.Device, e *iam.Effect) error {
		e.Detail = handoverDetail(h)
		e.Detail["imported"] = true
		if _, err := readGroups(ctx, tx, org, named); err != nil {
			return err
		}
		earlier, err := records.HandoversOf(ctx, tx, org, h.Source)
		if err != nil || slices.ContainsFunc(earlier, func(other records.Handover) bool { return other.Date == h.Date }) {
			return err
		}
		stored, err := r.beginHandover(ctx, tx, d, n, earlier)
		if err != nil {
			return err
		}
		stored.From, stored.Stayed = h.From, h.Stayed
		return r.insertHandover(ctx, tx, org, stored, false)
	})
}
