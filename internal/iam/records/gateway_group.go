package records

import (
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// GatewayGroups begins the names of the resource groups that gateways have: the
// gateway itself and the devices attached to it, whichever these are. Nobody can
// make a group of such a name. The rest is "org:type:id" of the gateway.
const GatewayGroups = "gw_def_res_grp:"

// GatewayOf returns the gateway whose resource group this is.
func GatewayOf(org auth.OrgID, group string) (typ, id string, ok bool) {
	rest, ok := strings.CutPrefix(group, GatewayGroups+string(org)+":")
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, ":")
}

// readGatewayGroup returns the resource group of a gateway that there is.
func readGatewayGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, group, typ, id string) (Group, error) {
	d, err := ReadDevice(ctx, tx, org, typ, id)
	if errs.CodeOf(err) == errs.NotFound && err != nil || err == nil && d.Class != ClassGateway {
		return Group{}, NoGroup(group)
	}
	return Group{Org: org, ID: group, Description: fmt.Sprintf("gateway %q of type %q, and the devices attached to it", id, typ), Created: d.Created}, err
}

// InGroup reports whether a device is in a resource group.
func InGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, group, typ, id string) (bool, error) {
	q, args := `SELECT COUNT(*) FROM resource_group_device WHERE org = $1 AND type = $2 AND device = $3 AND group_id = $4`, []any{org, typ, id, group}
	if gt, gid, ok := GatewayOf(org, group); ok {
		if gt == typ && gid == id {
			return true, nil
		}
		q = `SELECT COUNT(*) FROM device WHERE org = $1 AND type = $2 AND id = $3 AND gateway_type = $4 AND gateway_id = $5 AND gateway_id <> ''`
		args = []any{org, typ, id, gt, gid}
	}
	n, err := store.Value[int](ctx, tx, q, args...)
	return n > 0, errs.While("look into resource group", err)
}

// GroupDevices returns the statement that lists the devices of a resource group.
func GroupDevices(org auth.OrgID, group string) (string, []any) {
	if gt, gid, ok := GatewayOf(org, group); ok {
		return `SELECT type, id AS device FROM device WHERE org = $1 AND type = $2 AND id = $3
			UNION ALL SELECT type, id FROM device WHERE org = $1 AND gateway_type = $2 AND gateway_id = $3 AND gateway_id <> ''
			ORDER BY type, device`, []any{org, gt, gid}
	}
	return `SELECT type, device FROM resource_group_device WHERE org = $1 AND group_id = $2 ORDER BY type, device`, []any{org, group}
}

// keepGatewayGroup has a row for the resource group of a gateway, which somebody
// is given.
func keepGatewayGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, group string) error {
	typ, id, ok := GatewayOf(org, group)
	if !ok {
		return nil
	}
	g, err := readGatewayGroup(ctx, tx, org, group, typ, id)
	if err != nil {
		return err
	}
	const q = `INSERT INTO resource_group (org, id, description, created_at) VALUES ($1, $2, $3, $4) ON CONFLICT (org, id) DO NOTHING`
	_, err = tx.ExecContext(ctx, q, org, group, g.Description, g.Created.UnixMicro())
	return errs.While("insert group", err)
}

// InGroups returns the condition that a row d of device is in one of groups, which are
// not none. What an index found is looked up.
func InGroups(q *iam.Statement, org auth.OrgID, d string, groups []string) string {
	is := fmt.Sprintf(`EXISTS (SELECT 1 FROM resource_group_device g WHERE g.org = %[1]s.org
		AND g.type = %[1]s.type AND g.device = %[1]s.id AND %[2]s)`, d, q.In("g.group_id", groups))
	for _, g := range groups {
		if t, i, ok := GatewayOf(org, g); ok {
			is += fmt.Sprintf(` OR %[1]s.type || '' = %[2]s AND %[1]s.id || '' = %[3]s OR %[1]s.gateway_type || '' = %[2]s AND %[1]s.gateway_id || '' = %[3]s`,
				d, q.Arg(t), q.Arg(i))
		}
	}
	return "(" + is + ")"
}

// CarriesOutside returns the condition that the device d is a gateway with a device outside some groups, which are not none.
func CarriesOutside(q *iam.Statement, org auth.OrgID, groups []string) string {
	return `EXISTS (SELECT 1 FROM device attached WHERE attached.org = d.org AND attached.gateway_type = d.type
		AND attached.gateway_id = d.id AND attached.gateway_id <> '' AND NOT ` + InGroups(q, org, "attached", groups) + `)`
}

// SharedGateway returns the refusal for a gateway that meets CarriesOutside. It names none of the other devices.
func SharedGateway(name DeviceName) error {
	return errs.E(errs.Denied, "gateway %s also carries devices outside your groups; ask somebody whose rights cover all of them", name)
}
