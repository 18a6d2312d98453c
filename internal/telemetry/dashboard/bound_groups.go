package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file binds the panels of a dashboard to their groups, as records.GroupIsGone describes. Otherwise a customer's report or link
// would show the devices of the next customer who gets that name.

// storedContent is the JSON in the column content.
type storedContent struct {
	*Definition
	// GroupsCreated lacks the groups that did not exist yet when the dashboard was saved. It is nil if no panel names a group.
	GroupsCreated map[string]int64 `json:"groups_created,omitzero"`
}

// groupSources yields the sources of d that name a group.
func (d *Definition) groupSources(yield func(*PanelSource) bool) {
	for _, p := range d.Panels {
		for i := range p.Sources {
			if p.Sources[i].Group != "" && !yield(&p.Sources[i]) {
				return
			}
		}
	}
}

// selectedGroup returns the group by which s selects its devices.
func (s PanelSource) selectedGroup() string {
	if s.Group != "" && s.Group == s.goneGroup {
		return records.GoneGroupName(s.Group)
	}
	return s.Group
}

func (d *Dashboard) markGoneGroups(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	for group, created := range d.groupsCreated {
		isGone, err := records.GroupIsGone(ctx, tx, org, group, created)
		if err != nil {
			return err
		}
		for s := range d.Definition.groupSources {
			if isGone && s.Group == group {
				s.goneGroup = group
			}
		}
	}
	return nil
}

// bindGroups returns the GroupsCreated to store for d. The groups that it is bound to already stay the same,
// unless d.rebinds and a later group has their name.
func (d *Dashboard) bindGroups(ctx context.Context, tx *store.Tx, org auth.OrgID) (bound map[string]int64, _ error) {
	for s := range d.Definition.groupSources {
		if bound == nil {
			bound = map[string]int64{}
		}
		present, err := records.GroupCreated(ctx, tx, org, s.Group)
		if err != nil {
			return nil, err
		}
		created := cmp.Or(d.groupsCreated[s.Group], present)
		if d.rebinds {
			created = cmp.Or(present, created)
		}
		if created != 0 {
			bound[s.Group] = created
		}
	}
	return bound, nil
}

// equal reports whether two dashboards have the same definition and sharing.
func (d *Dashboard) equal(other Dashboard) bool {
	a, errA := json.Marshal([]any{d.Definition, d.Sharing})
	b, errB := json.Marshal([]any{other.Definition, other.Sharing})
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// ConvertGroups binds the panels from before stored format 20 to the groups that they show now.
func ConvertGroups(ctx context.Context, db store.DB) error {
	type row struct {
		org         auth.OrgID
		id, content string
	}
	const q = `SELECT org, id, content FROM dashboard WHERE content LIKE '%"group":%' AND content NOT LIKE '%"groups_created":%'`
	all, err := store.Collect(ctx, db, func(x *row) []any { return []any{&x.org, &x.id, &x.content} }, q)
	if err != nil || len(all) == 0 {
		return err
	}
	return db.Update(ctx, func(tx *store.Tx) error {
		for _, x := range all {
			stored := storedContent{new(Definition), map[string]int64{}}
			if json.Unmarshal([]byte(x.content), &stored) != nil {
				continue // readDashboards reports it
			}
			for s := range stored.groupSources {
				created, err := records.GroupCreated(ctx, tx, x.org, s.Group)
				if err != nil {
					return err
				}
				stored.GroupsCreated[s.Group] = cmp.Or(created, records.GoneBeforeBinding)
			}
			content, err := json.Marshal(stored)
			if err != nil {
				return err
			}
			const update = `UPDATE dashboard SET content = $4 WHERE org = $1 AND id = $2 AND content = $3`
			if err := store.Exec(ctx, tx, update, x.org, x.id, x.content, string(content)); err != nil {
				return err
			}
		}
		return nil
	})
}
