package devices

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file records hand-overs, and makes them again after a restore.

// A handoverOrder is what it takes to make a hand-over again.
type handoverOrder struct {
	org                auth.OrgID
	device             records.DeviceName
	made, date         int64  // in Unix milliseconds
	to, from, metadata string // from has blanks between the groups
	toWhere            string // the condition of to
	left               bool   // the device has left the group to since
}

func (o *handoverOrder) scan(row store.Scanner) error {
	return row.Scan(&o.org, &o.device.Type, &o.device.ID, &o.made, &o.date, &o.to, &o.toWhere, &o.from,
		sealed.HandoverMetadata.Into(&o.metadata, &o.org, &o.device.Type, &o.device.ID))
}

const isHandoverOrder = ` WHERE org = $1 AND type = $2 AND device = $3 AND made_at = $4`

// recordHandover stores the order of a hand-over, or the corrected date of the device's last one.
func recordHandover(ctx context.Context, tx *store.Tx, org auth.OrgID, n NewHandover, h HandoverResult) error {
	if h.Repeated {
		const q = `UPDATE handover_order SET date_at = $4 WHERE org = $1 AND type = $2 AND device = $3
			AND made_at = (SELECT MAX(made_at) FROM handover_order WHERE org = $1 AND type = $2 AND device = $3)`
		return store.Exec(ctx, tx, q, org, n.Device.Type, n.Device.ID, h.Date)
	}
	var groups []records.Group
	for _, id := range append([]string{h.To}, h.From...) {
		g, err := records.ReadGroup(ctx, tx, org, id)
		if err != nil {
			return err
		}
		groups = append(groups, g)
	}
	d, err := records.ReadDevice(ctx, tx, org, n.Device.Type, n.Device.ID)
	if err != nil {
		return err
	}
	metadata := ""
	if n.Metadata != "" || slices.ContainsFunc(groups, func(g records.Group) bool { return g.Where != "" }) {
		metadata = cmp.Or(d.Metadata, "{}") // all of it, because it may have been changed before the hand-over
	}
	const q = `INSERT INTO handover_order (org, type, device, made_at, date_at, to_group, to_where, from_groups, metadata, due, since)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, FALSE,
			(SELECT COALESCE(MAX(deleted_at), 0) FROM device_tombstone WHERE org = $1 AND source = $10 AND handed_at = 0))`
	return sealed.Exec(ctx, tx, q, org, d.Type, d.ID, h.Made, h.Date, h.To, groups[0].Where, strings.Join(h.From, " "),
		sealed.HandoverMetadata.Arg(metadata, org, d.Type, d.ID), h.Source)
}

func eraseHandoverOrders(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	const q = `DELETE FROM handover_order WHERE org = $1 AND type = $2 AND device = $3 AND made_at < $4`
	return store.Exec(ctx, tx, q, d.Org, d.Type, d.ID, d.Until/1000)
}

// replaceMetadata is the metadataEdit of a hand-over that a restore repeats.
func replaceMetadata(object, change map[string]any) {
	clear(object)
	maps.Copy(object, change)
}

// noteHandoverDue leaves out a hand-over that the backup has, and one of a later device with the restored one's id.
func noteHandoverDue(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	if c.Restored != nil && c.Restored.Text("date_at") == c.Later.Text("date_at") {
		return decision.SkipRow
	}
	const q = `SELECT EXISTS (SELECT 1 FROM device WHERE org = $1 AND type = $2 AND id = $3 AND created_at / 1000 >= $4)`
	same, err := store.Value[bool](ctx, tx, q, c.Org, c.Later["type"], c.Later["device"], c.Later.Number("since"))
	if err != nil {
		return err
	}
	if !same {
		return decision.SkipRow
	}
	c.Later["due"] = "1"
	return nil
}

func (r *Service) handOverAllAgain(ctx context.Context) error {
	const q = `SELECT org, type, device, made_at, date_at, to_group, to_where, from_groups, metadata FROM handover_order
		WHERE due AND org NOT IN (` + records.RestoringOrgs + `) ORDER BY made_at`
	due, err := sealed.List(store.ForAll(ctx), r.core.DB, (*handoverOrder).scan, q)
	if err != nil {
		return err
	}
	for i, o := range due { // before the first of them changes the journal
		due[i].left, err = decision.WasDeleted(iam.ForOrg(ctx, o.org), r.core.DB, string(o.org), "resource_group_device", o.to, o.device.Type, o.device.ID)
		if err != nil {
			return err
		}
	}
	return inEachOrg(due, func(o handoverOrder) auth.OrgID { return o.org }, func(o handoverOrder) error {
		return errs.While("hand "+o.device.String()+" over again", r.handOverAgain(iam.ForOrg(ctx, o.org), o))
	})
}

// handOverAgain disables the device instead if the next customer's group cannot be made, as when the backup has too many others.
func (r *Service) handOverAgain(ctx context.Context, o handoverOrder) error {
	n, err := r.prepareAgain(ctx, o)
	if err == nil {
		err = r.HandOver(ctx, RestoreActor, o.org, n, new(HandoverResult))
	}
	if err == nil && o.left {
		err = r.ChangeGroupDevices(ctx, RestoreActor, o.org, o.to, nil, []records.DeviceName{o.device})
	}
	if code := errs.CodeOf(err); err != nil && slices.Contains([]errs.Code{errs.Invalid, errs.Conflict, errs.Exhausted}, code) {
		r.core.Log.Error("a restore cannot repeat a hand-over, and disables the device", "org", o.org, "device", o.device, "err", err)
		err = r.SetDeviceDisabled(ctx, RestoreActor, o.org, o.device.Type, o.device.ID, true)
	}
	if err != nil && errs.CodeOf(err) != errs.NotFound {
		return err
	}
	return r.core.DB.Update(ctx, func(tx *store.Tx) error {
		if err := noteRegroupDue(ctx, tx, string(o.org), o.device.Type, o.device.ID); err != nil { // its metadata is now as it was then
			return err
		}
		return decision.Unrecorded(ctx, tx, func() error {
			return store.Exec(ctx, tx, `UPDATE handover_order SET due = FALSE`+isHandoverOrder, o.org, o.device.Type, o.device.ID, o.made)
		})
	})
}

// prepareAgain creates the next customer's group if the backup lacks it, and leaves out the other groups that it lacks.
func (r *Service) prepareAgain(ctx context.Context, o handoverOrder) (NewHandover, error) {
	n := NewHandover{Device: o.device, To: o.to, Date: time.UnixMilli(o.date), Metadata: o.metadata, again: true}
	for _, id := range slices.Insert(strings.Fields(o.from), 0, o.to) {
		exists, err := r.finishGroup(ctx, o.org, id)
		switch {
		case err != nil:
			return n, err
		case id == o.to && !exists:
			if _, err := r.CreateGroup(ctx, RestoreActor, records.Group{Org: o.org, ID: id, Where: o.toWhere}); err != nil {
				return n, err
			}
			if _, err := r.finishGroup(ctx, o.org, id); err != nil {
				return n, err
			}
		case id != o.to && exists:
			n.From = append(n.From, id)
		}
	}
	return n, nil
}

// finishGroup fills or empties a group now, and reports whether it exists afterwards.
func (r *Service) finishGroup(ctx context.Context, org auth.OrgID, id string) (bool, error) {
	for {
		g, err := store.Read(ctx, r.core.DB, func(tx *store.Tx) (records.Group, error) { return records.ReadGroup(ctx, tx, org, id) })
		if err != nil && errs.CodeOf(err) == errs.NotFound {
			return false, nil
		}
		if err != nil || g.State == "" {
			return true, err
		}
		if err := errors.Join(r.advanceGroup(ctx, org, id), ctx.Err()); err != nil {
			return false, err
		}
	}
}
