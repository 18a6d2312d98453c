package devices

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// groupDecisions are those about groups that a restore repeats: their deletion, who or what has left one, a new condition, metadata, and hand-overs.
var groupDecisions = []decision.Rule{
	{Table: "resource_group", Key: "id", Identity: "created_at", Follow: "condition", Deleted: decision.Leave, Before: repeatOnGroup,
		Undone: describeDeletedGroup},
	{Table: "resource_group_holder", Key: "kind holder group_id"},
	{Table: "resource_group_device", Key: "group_id type device", Before: countLeaving,
		When:    "EXISTS (SELECT 1 FROM resource_group g WHERE g.org = ROW.org AND g.id = ROW.group_id AND g.condition = '')",
		Parents: []decision.Parent{decision.OfDevice, {Table: "resource_group", Key: "id", Columns: "group_id", Returns: true}}},
	// A gateway's token comes with the groups to which its issuer has limited it.
	{Table: "gateway_credential_group", Key: "credential group_id", Add: true, Parents: []decision.Parent{
		{Table: "gateway_credential", Key: "id", Columns: "credential", Returns: true},
		{Table: "resource_group", Key: "id", Columns: "group_id", Returns: true},
	}},
	{Table: "last_metadata", Key: "type device uid", Follow: "metadata changed_at", Add: true, Deleted: decision.Forget,
		Parents: []decision.Parent{decision.OfDevice},
		Before: func(ctx context.Context, tx *store.Tx, c *decision.Change) error {
			return noteRegroupDue(ctx, tx, c.Org, c.Later.Text("type"), c.Later.Text("device"))
		}},
	{Table: "handover_order", Key: "type device made_at", Follow: "date_at since to_group to_where from_groups metadata due", Add: true,
		Deleted: decision.Forget, Parents: []decision.Parent{decision.OfDevice}, Before: noteHandoverDue},
}

// repeatOnGroup brings a deleted group back as a new one. Whatever names a group, such as a link or a contact, checks
// that the group is not newer than itself, so all that the deletion has ended stays so. If a later group has taken the id,
// the id now means that one, and the restored group is deleted again.
func repeatOnGroup(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	if c.Restored == nil {
		return nil
	}
	if !c.Deleted && c.Later.Text("created_at") == c.Restored.Text("created_at") {
		return fillAgain(ctx, tx, c)
	}
	id := c.Later.Text("id")
	if err := store.Exec(ctx, tx, `DELETE FROM resource_group_holder WHERE org = $1 AND group_id = $2`, c.Org, id); err != nil {
		return err
	}
	if err := store.Exec(ctx, tx, `DELETE FROM gateway_credential_group WHERE org = $1 AND group_id = $2`, c.Org, id); err != nil {
		return err
	}
	if err := store.Exec(ctx, tx, `UPDATE resource_group SET created_at = $3 WHERE org = $1 AND id = $2`, c.Org, id, time.Now().UnixMicro()); err != nil {
		return err
	}
	if _, _, ofGateway := records.GatewayOf(auth.OrgID(c.Org), id); c.Deleted || ofGateway {
		return decision.SkipRow
	}
	const q = `UPDATE resource_group SET state = $3, filled_to = '' WHERE org = $1 AND id = $2`
	if err := store.Exec(ctx, tx, q, c.Org, id, records.GroupDeleting); err != nil {
		return err
	}
	return decision.SkipRow
}

func describeDeletedGroup(c decision.Change) string {
	id := c.Later.Text("id")
	if _, _, ofGateway := records.GatewayOf(auth.OrgID(c.Org), id); c.Restored == nil || !c.Deleted || ofGateway {
		return ""
	}
	return "the deleted group " + id + " is back with its devices, but its contacts, accounts, links and automations get nothing from it until you give it to them again"
}

// fillAgain has a group with a new condition lose its former members before anybody is served, and gain others in the background.
func fillAgain(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	if condition := c.Later.Text("condition"); condition == "" || condition == c.Restored.Text("condition") {
		return nil
	}
	const members = `INSERT INTO regroup_due (org, type, device) SELECT org, type, device FROM resource_group_device
		WHERE org = $1 AND group_id = $2 ON CONFLICT DO NOTHING`
	if err := store.Exec(ctx, tx, members, c.Org, c.Later["id"]); err != nil {
		return err
	}
	const q = `UPDATE resource_group SET state = $3, filled_to = '' WHERE org = $1 AND id = $2 AND state <> $4`
	return store.Exec(ctx, tx, q, c.Org, c.Later["id"], records.GroupFilling, records.GroupDeleting)
}

func countLeaving(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	if !c.Deleted || c.Restored == nil {
		return nil
	}
	return store.Exec(ctx, tx, `UPDATE resource_group SET members = members - 1 WHERE org = $1 AND id = $2`, c.Org, c.Later["group_id"])
}

type byDeletionKey struct{}

// byDeletion marks the moves that only empty a deleted group, or take out a deleted device. A restore undoes them with the deletion.
func byDeletion(ctx context.Context) context.Context {
	return context.WithValue(ctx, byDeletionKey{}, true)
}

// recordMoves runs a function that changes the members of a group.
func recordMoves(ctx context.Context, tx *store.Tx, change func() error) error {
	if ctx.Value(byDeletionKey{}) != nil {
		return decision.Unrecorded(ctx, tx, change)
	}
	return change()
}

// noteRegroupDue has RegroupAgain check a restored device, if it exists.
func noteRegroupDue(ctx context.Context, tx *store.Tx, org, typ, id string) error {
	const q = `INSERT INTO regroup_due (org, type, device) SELECT org, type, id FROM device
		WHERE org = $1 AND type = $2 AND id = $3 ON CONFLICT DO NOTHING`
	return store.Exec(ctx, tx, q, org, typ, id)
}

// recordMetadata keeps the owner's metadata of a device when that changes, because it may decide whose device it is.
func recordMetadata(ctx context.Context, tx *store.Tx, before, after records.Device, now time.Time) error {
	if ownersMetadata(before) == ownersMetadata(after) {
		return nil
	}
	const q = `INSERT INTO last_metadata (org, type, device, uid, metadata, changed_at) SELECT org, type, id, uid, $4, $5 FROM device
		WHERE org = $1 AND type = $2 AND id = $3 AND EXISTS (SELECT 1 FROM resource_group WHERE org = $1)
		ON CONFLICT (org, type, device, uid) DO UPDATE SET metadata = excluded.metadata, changed_at = excluded.changed_at`
	metadata := sealed.LastMetadata.Arg(ownersMetadata(after), after.Org, after.Type, after.ID)
	return sealed.Exec(ctx, tx, q, after.Org, after.Type, after.ID, metadata, now.UnixMicro())
}

func ownersMetadata(d records.Device) string { return cmp.Or(d.StatedMetadata, d.Metadata, "{}") }

func eraseLastMetadata(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	const q = `DELETE FROM last_metadata WHERE org = $1 AND type = $2 AND device = $3 AND changed_at < $4`
	return store.Exec(ctx, tx, q, d.Org, d.Type, d.ID, d.Until)
}

// RegroupAgain finishes the changes of groups that a restore repeats. It makes the hand-overs that are due, with all their steps.
// Then it moves the devices whose later metadata, gateway or state, or whose group's later condition, puts them into other groups.
func (r *Service) RegroupAgain(ctx context.Context) error {
	r.regrouping.Lock()
	defer r.regrouping.Unlock()
	r.unfinishedGroups.Notify()
	handingOver := r.handOverAllAgain(ctx)
	orgs, err := store.Read(store.ForAll(ctx), r.core.DB, func(tx *store.Tx) ([]auth.OrgID, error) {
		return store.Column[auth.OrgID](ctx, tx, `SELECT org FROM regroup_due EXCEPT `+records.RestoringOrgs)
	})
	for _, org := range orgs {
		err = errors.Join(err, r.regroupDue(iam.ForOrg(ctx, org), org))
	}
	return errors.Join(handingOver, err)
}

func (r *Service) regroupDue(ctx context.Context, org auth.OrgID) error {
	const next = `SELECT type, device FROM regroup_due WHERE org = $1 ORDER BY type, device LIMIT $2`
	for more := true; more; {
		err := r.core.ChangeMany(ctx, RestoreActor, func(tx *store.Tx) ([]iam.Effect, error) {
			names, err := records.ReadNames(ctx, tx, next, org, groupBatch)
			if err != nil {
				return nil, err
			}
			more = len(names) == groupBatch
			if err := store.Exec(ctx, tx, `DELETE FROM regroup_due WHERE org = $1 AND (type, device) IN (`+next+`)`, org, groupBatch); err != nil {
				return nil, err
			}
			return r.regroupRestored(withoutPastWarnings(ctx), tx, org, names)
		})
		if err != nil {
			return errs.While("move restored devices to their later groups", err)
		}
	}
	return nil
}

func (r *Service) regroupRestored(ctx context.Context, tx *store.Tx, org auth.OrgID, names []records.DeviceName) ([]iam.Effect, error) {
	groups, err := groupsWithConditions(ctx, tx, org)
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	var effects []iam.Effect
	for _, name := range names {
		changed, err := r.followLaterMetadata(ctx, tx, org, name, groups)
		if err != nil {
			return nil, err
		}
		if changed {
			effects = append(effects, iam.Effect{Org: org, Action: "device.describe", Target: name.String(),
				Detail: map[string]any{"changed": []string{"metadata"}}})
		}
	}
	moves, err := r.regroup(ctx, tx, org, names...)
	for _, m := range moves {
		effects = append(effects, iam.Effect{Org: org, Action: "group.devices", Target: m.group,
			Detail: map[string]any{"added": printed(m.in), "removed": printed(m.out)}})
	}
	return effects, err
}

// followLaterMetadata changes a restored device that would be in a group which its later metadata keeps it out of.
// It then takes the later values of all keys that any condition reads, since a mixture might meet a third condition.
//
//	groups    metadata.customer = "north", metadata.customer = "south"
//	restored  {"customer": "north", "room": 1}
//	later     {"customer": "south", "room": 2}
//	result    {"customer": "south", "room": 1}
func (r *Service) followLaterMetadata(ctx context.Context, tx *store.Tx, org auth.OrgID, name records.DeviceName, groups []groupMove) (bool, error) {
	const q = `SELECT m.metadata FROM last_metadata m JOIN device d ON d.org = m.org AND d.type = m.type AND d.id = m.device AND d.uid = m.uid
		WHERE m.org = $1 AND m.type = $2 AND m.device = $3`
	scan := func(metadata *string, row store.Scanner) error {
		return row.Scan(sealed.LastMetadata.Into(metadata, org, name.Type, name.ID))
	}
	found, err := sealed.List(ctx, tx, scan, q, org, name.Type, name.ID)
	if err != nil || len(found) == 0 {
		return false, err
	}
	before, err := records.ReadDevice(ctx, tx, org, name.Type, name.ID)
	if err != nil {
		return false, err
	}
	restored, later := selector.DeviceOf(before), selector.DeviceOf(before)
	later.Metadata.JSON = found[0]
	if !slices.ContainsFunc(groups, func(g groupMove) bool { return g.condition.Matches(restored) && !g.condition.Matches(later) }) {
		return false, nil
	}
	d := before
	if editMetadata(&d, found[0], copyKeysOf(groups)) != nil { // the mixture is too large
		d.Metadata, d.StatedMetadata = found[0], ""
	}
	r.watchers.DeviceChanged(tx, org, d.Type, d.ID)
	return true, r.storeMetadata(ctx, tx, before, d)
}

// copyKeysOf returns the edit that takes over the keys which the conditions of groups read.
func copyKeysOf(groups []groupMove) metadataEdit {
	return func(object, later map[string]any) {
		for _, g := range groups {
			for _, key := range g.condition.MetadataKeys {
				delete(object, key)
				if value, found := later[key]; found {
					object[key] = value
				}
			}
		}
	}
}
