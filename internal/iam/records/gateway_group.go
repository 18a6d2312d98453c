package records

import (
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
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
