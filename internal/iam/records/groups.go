package records

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of resource groups.
const (
	MaxGroups       = 10_000 // of an organisation
	MaxGroupDevices = 300    // in one group
	MaxGroupsOf     = 10     // of one member, API key or device
	maxGroupTags    = 20     // of one group
)

// A Group is a resource group: devices that rights can be limited to.
type Group struct {
	Org         auth.OrgID
	ID          string
	Description string
	Created     time.Time
	Name        string   // for people; the id when empty
	Tags        []string // words by which it is found
}

// GroupColumns lists the columns of one group, in the order ScanRow reads them.
const GroupColumns = `org, id, description, created_at, name, tags`

// ScanRow reads the value from a database row.
func (g *Group) ScanRow(row store.Scanner) error {
	var tags string
	err := row.Scan(&g.Org, &g.ID, &g.Description, store.UnixTime(&g.Created), &g.Name, &tags)
	if tags != "" {
		g.Tags = strings.Split(tags, "\n")
	}
	return err
}

// Check checks what is said about a group.
func (g Group) Check() error {
	var bad iam.Mistakes
	bad.Add(iam.CheckText("description", g.Description, 200))
	bad.Add(iam.CheckText("name", g.Name, 100))
	if len(g.Tags) > maxGroupTags {
		bad.Add(errs.E(errs.Invalid, "tags must be at most %d, are %d", maxGroupTags, len(g.Tags)))
	}
	for _, t := range g.Tags {
		if bad.Add(iam.CheckText("tag", t, 50)); t == "" {
			bad.Add(errs.E(errs.Invalid, "a tag must not be empty"))
		}
	}
	return bad.Err()
}

// NoGroup returns the error for an unknown group.
func NoGroup(id string) error {
	return errs.E(errs.NotFound, "resource group %q not found", iam.Clip(id))
}

// ReadGroup reads one group from the store.
func ReadGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Group, error) {
	if typ, dev, ok := GatewayOf(org, id); ok {
		return readGatewayGroup(ctx, tx, org, id, typ, dev)
	}
	const q = `SELECT ` + GroupColumns + ` FROM resource_group WHERE org = $1 AND id = $2`
	return iam.One[Group](tx.QueryRowContext(ctx, q, org, id), NoGroup(id))
}

// readGroupsOf returns the resource groups of a member or an API key.
func readGroupsOf(ctx context.Context, tx *store.Tx, p auth.Principal) ([]string, error) {
	const q = `SELECT group_id FROM resource_group_holder WHERE org = $1 AND kind = $2 AND holder = $3 ORDER BY group_id`
	all, err := store.Column[string](ctx, tx, q, p.Org, int64(p.Kind), p.ID)
	return all, errs.While("list groups", err)
}

// ReplaceGroupsOf replaces the resource groups of a member or an API key.
func ReplaceGroupsOf(ctx context.Context, tx *store.Tx, p auth.Principal, groups []string) error {
	const clear = `DELETE FROM resource_group_holder WHERE org = $1 AND kind = $2 AND holder = $3`
	if _, err := tx.ExecContext(ctx, clear, p.Org, int64(p.Kind), p.ID); err != nil {
		return fmt.Errorf("delete groups: %w", err)
	}
	for _, g := range groups {
		if err := keepGatewayGroup(ctx, tx, p.Org, g); err != nil {
			return err
		}
		const q = `INSERT INTO resource_group_holder (org, kind, holder, group_id) VALUES ($1, $2, $3, $4)`
		if _, err := tx.ExecContext(ctx, q, p.Org, int64(p.Kind), p.ID, g); err != nil {
			return fmt.Errorf("insert group: %w", err)
		}
	}
	return nil
}

// A DeviceName names a device in its organisation.
type DeviceName struct{ Type, ID string }

// ScanRow reads the value from a database row.
func (d *DeviceName) ScanRow(row store.Scanner) error { return row.Scan(&d.Type, &d.ID) }

// String returns TYPE:ID.
func (d DeviceName) String() string { return d.Type + ":" + d.ID }

// NameList returns what follows "(type, id) IN" for at least one name, and adds its arguments to q.
func NameList(q *iam.Statement, names []DeviceName) string {
	values := make([]string, len(names))
	for i, name := range names {
		values[i] = "(" + q.Arg(name.Type) + ", " + q.Arg(name.ID) + ")"
	}
	return "(VALUES " + strings.Join(values, ", ") + ")"
}
