package devices

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Facts hold the data about one device that conditions and groups use. They are for testing a few devices
// against many selectors, while a Matcher tests many devices against one. They are not safe for concurrent use.
type Facts struct {
	selector.Device
	Groups []string // with those of gateways
}

// InAny reports whether the device is in one of some groups. Nil stands for a source that is no device.
func (f *Facts) InAny(groups []string) bool {
	if f == nil {
		return false
	}
	for _, group := range groups {
		if slices.Contains(f.Groups, group) {
			return true
		}
	}
	return false
}

// ReadFacts returns the Facts of those sources that are devices, by TYPE:ID. It checks no permission.
func ReadFacts(ctx context.Context, from store.Viewer, org auth.OrgID, sources ...string) (map[string]*Facts, error) {
	all := map[string]*Facts{}
	gatewayGroup := records.GatewayGroups + string(org) + ":"
	add := func(tx *store.Tx, rows *sql.Rows) error {
		var d selector.Device
		var group string
		if err := rows.Scan(&d.Type, &d.ID, &d.Gateway, &d.Disabled, &d.Info, &d.Metadata.JSON, &group); err != nil {
			return err
		}
		name := d.String()
		f := all[name]
		if f == nil {
			if err := records.OpenDetails(ctx, tx, org, d.DeviceName, &d.Info, &d.Metadata.JSON); err != nil {
				return err
			}
			f = &Facts{Device: d, Groups: []string{gatewayGroup + name}}
			if d.Gateway != "" {
				f.Groups = append(f.Groups, gatewayGroup+d.Gateway)
			}
			all[name] = f
		}
		if group != "" {
			f.Groups = append(f.Groups, group)
		}
		return nil
	}
	for some := range slices.Chunk(records.SplitNames(sources), records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		query := `SELECT d.type, d.id, CASE d.gateway_id WHEN '' THEN '' ELSE d.gateway_type || ':' || d.gateway_id END, d.disabled, d.info, ` +
			records.OwnersMetadata + `, COALESCE(g.group_id, '')
			FROM device d LEFT JOIN resource_group_device g ON g.org = d.org AND g.type = d.type AND g.device = d.id
			WHERE d.org = $1 AND (d.type, d.id) IN ` + records.NameList(&q, some)
		err := from.View(ctx, func(tx *store.Tx) error {
			return store.Each(ctx, tx, func(rows *sql.Rows) error { return add(tx, rows) }, query, q.Args...)
		})
		if err != nil {
			return nil, fmt.Errorf("read devices: %w", err)
		}
	}
	return all, nil
}

// ReachOf returns the devices for which a recipient of alerts has permission p.
func ReachOf(to access.AlertRecipient, p rbac.Permission) Reach {
	x := WholeOrg(to.Org.ID)
	x.limited, x.groups = to.Rights.Reach(p)
	return x
}

// Org returns the organisation of the devices.
func (x Reach) Org() auth.OrgID { return x.org }

// Limited reports whether x is limited to groups.
func (x Reach) Limited() bool { return x.limited }

// Groups returns the groups that x is limited to, in order. They must not be modified.
func (x Reach) Groups() []string { return x.groups }

// Covers reports whether x reaches a device, or with nil a source that is no device.
func (x Reach) Covers(f *Facts) bool { return !x.limited || f.InAny(x.groups) }
