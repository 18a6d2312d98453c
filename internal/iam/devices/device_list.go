package devices

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A DeviceFilter chooses devices. The zero filter chooses all.
type DeviceFilter struct {
	Type     string             // of this type only
	Prefix   string             // whose id begins with this
	ID       string             // whose id is this; Prefix is not looked at then
	Gateway  string             // attached to this gateway ("type:id")
	Disabled *bool              // disabled, or not disabled, only
	Info     records.DeviceInfo // who says the same in each field that is not empty

	// GatewayType and GatewayID choose by one half of the gateway's name.
	GatewayType, GatewayID string
	Metadata               MetadataFilter
	// ByID orders by id and then by type. Descending reverses the order. Neither goes with Prefix.
	ByID, Descending bool

	groups []string // in one of these resource groups; nil: in any or none
}

func (f DeviceFilter) check() error {
	var bad iam.Mistakes
	if f.Type != "" {
		bad.Add(auth.CheckName("type", f.Type))
	}
	if f.Prefix != "" {
		bad.Add(auth.CheckDeviceID("prefix", f.Prefix))
	}
	if f.ID != "" {
		bad.Add(auth.CheckDeviceID("id", f.ID))
	}
	bad.Add(checkGateway(f.Gateway))
	if f.GatewayType != "" {
		bad.Add(auth.CheckName("gateway type", f.GatewayType))
	}
	if f.GatewayID != "" {
		bad.Add(auth.CheckDeviceID("gateway id", f.GatewayID))
	}
	bad.Add(f.Metadata.check())
	return bad.Err()
}

// Query returns the statement that reads limit devices of org behind the
// position (typ, id). Its conditions are equalities and one range of an index in
// whose order it reads, so that a page costs the same in a list of ten and of a
// million: with a prefix and no type that order is by id, else by type and id.
// What is compared with an empty string appended is a mere check of what the
// index found; written so, the planner does not look for another index for it.
// It leaves out Info and Metadata, which are sealed.
func (f DeviceFilter) Query(org auth.OrgID, typ, id string, limit int) (string, []any) {
	return f.query(records.DeviceColumns, org, typ, id, limit)
}

func (f DeviceFilter) query(columns string, org auth.OrgID, typ, id string, limit int) (string, []any) {
	q, order := f.chosen(org, typ, id)
	where := strings.Join(q.Where, " AND ")
	return `SELECT ` + columns + ` FROM device WHERE ` + where + ` ORDER BY ` + order + ` LIMIT ` + q.Arg(limit), q.Args
}

// chosen returns the conditions of query, and the order in which it reads.
func (f DeviceFilter) chosen(org auth.OrgID, typ, id string) (iam.Statement, string) {
	q := iam.Statement{Args: []any{org}, Where: []string{"org = $1"}}
	if f.GatewayType != "" {
		q.And("gateway_type || '' = %s", f.GatewayType)
	}
	if f.GatewayID != "" {
		q.And("gateway_id || '' = %s", f.GatewayID)
	}
	if f.groups != nil {
		q.Where = append(q.Where, records.InGroups(&q, org, "device", f.groups))
	}
	if f.ByID || f.Descending {
		order := f.reordered(&q, typ, id)
		return q, order
	}
	if f.ID != "" {
		f.Prefix = f.ID
		q.And("id || '' = %s", f.ID)
	}
	if f.Disabled != nil && f.Gateway == "" {
		q.And("disabled = %s", *f.Disabled)
	}
	order := "type, id"
	switch {
	case f.Gateway != "":
		t, i, _ := strings.Cut(f.Gateway, ":")
		q.And("gateway_type = %s AND gateway_id = %s AND gateway_id <> ''", t, i)
		q.And("(type, id) > (%s, %s)", typ, id)
		if f.Type != "" {
			q.And("type || '' = %s", f.Type)
		}
		if f.Prefix != "" {
			q.And("id || '' >= %s AND id || '' < %s", f.Prefix, f.Prefix+iam.Behind)
		}
		if f.Disabled != nil {
			q.And("disabled = %s", *f.Disabled)
		}
	case f.Type != "" && id >= f.Prefix:
		q.And("type = %s AND id > %s", f.Type, id)
	case f.Type != "":
		q.And("type = %s AND id >= %s", f.Type, f.Prefix)
	case f.Prefix != "" && id >= f.Prefix:
		q.And("(id, type) > (%s, %s)", id, typ)
		order = "id, type"
	case f.Prefix != "":
		q.And("id >= %s", f.Prefix)
		order = "id, type"
	default:
		q.And("(type, id) > (%s, %s)", typ, id)
	}
	if f.Prefix != "" && f.Gateway == "" {
		q.And("id < %s", f.Prefix+iam.Behind)
	}
	return q, order
}

// reordered is the rest of chosen for a list in another order than the usual one.
func (f DeviceFilter) reordered(q *iam.Statement, typ, id string) (order string) {
	if f.Type != "" {
		q.And("type = %s", f.Type)
	}
	if f.ID != "" {
		q.And("id = %s", f.ID)
	}
	if f.Disabled != nil {
		q.And("disabled = %s", *f.Disabled)
	}
	if t, i, ok := strings.Cut(f.Gateway, ":"); ok {
		q.And("gateway_type = %s AND gateway_id = %s AND gateway_id <> ''", t, i)
	}
	follows, direction := ">", ""
	if f.Descending {
		follows, direction = "<", " DESC"
	}
	switch {
	case id == "": // the first page
	case f.Type != "":
		q.And("id "+follows+" %s", id)
	case f.ByID:
		q.And("(id, type) "+follows+" (%s, %s)", id, typ)
	default:
		q.And("(type, id) "+follows+" (%s, %s)", typ, id)
	}
	if f.ByID && f.Type == "" {
		return "id" + direction + ", type" + direction
	}
	return "type" + direction + ", id" + direction
}

// byDetails reports whether f needs a filteredList.
func (f DeviceFilter) byDetails() bool { return len(f.Metadata) > 0 || f.Info != records.DeviceInfo{} }

func (r *Service) deviceList(org auth.OrgID, f DeviceFilter) filteredList[records.Device] {
	return filteredList[records.Device]{
		from: r.core, info: f.Info, metadata: f.Metadata,
		candidates: func(after records.DeviceName, limit int) (string, []any) {
			return f.query(`type, id, info, metadata`, org, after.Type, after.ID, limit)
		},
		open: func(ctx context.Context, tx *store.Tx, name records.DeviceName, info, metadata *string) error {
			return records.OpenDetails(ctx, tx, org, name, info, metadata)
		},
		read: func(ctx context.Context, tx *store.Tx, name records.DeviceName) (records.Device, error) {
			return records.ReadDevice(ctx, tx, org, name.Type, name.ID)
		},
	}
}

// devicesAfter returns up to limit of the devices that f chooses.
func (r *Service) devicesAfter(ctx context.Context, org auth.OrgID, f DeviceFilter, after records.DeviceName, limit int) ([]records.Device, error) {
	if f.byDetails() {
		return r.deviceList(org, f).first(ctx, after, limit)
	}
	q, args := f.Query(org, after.Type, after.ID, limit)
	return iam.List[records.Device](ctx, r.core, q, args...)
}

// Devices lists the devices of an organisation that f chooses.
func (r *Service) Devices(ctx context.Context, a iam.Actor, org auth.OrgID, f DeviceFilter, p iam.Page) ([]records.Device, string, error) {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, "", err
	}
	if err := f.check(); err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	key, err := p.Position("device", 2)
	if err != nil {
		return nil, "", err
	}
	if h.Limited {
		f.groups = h.Groups
		if len(f.groups) == 0 {
			return nil, "", nil
		}
	}
	all, err := r.devicesAfter(ctx, org, f, records.DeviceName{Type: key[0], ID: key[1]}, size+1)
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(d records.Device) string { return iam.Cursor("device", d.Type, d.ID) })
	return all, next, nil
}

// DevicesNamed returns the devices that have these names, by type and id. One that is not
// there, or not for a, is left out.
func (r *Service) DevicesNamed(ctx context.Context, a iam.Actor, org auth.OrgID, names []records.DeviceName) (all []records.Device, err error) {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil || h.Limited && len(h.Groups) == 0 {
		return nil, err
	}
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		q.Where = []string{"org = $1", "(type, id) IN " + records.NameList(&q, some)}
		if h.Limited {
			q.Where = append(q.Where, records.InGroups(&q, org, "device", h.Groups))
		}
		found, err := iam.List[records.Device](ctx, r.core, `SELECT `+records.DeviceColumns+` FROM device WHERE `+strings.Join(q.Where, " AND "), q.Args...)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	slices.SortFunc(all, func(a, b records.Device) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID)) })
	return all, nil
}

// CountDevices returns how many devices of an organisation f chooses, as far as a may
// see them. It looks at each of them: ask once, not for every page.
func (r *Service) CountDevices(ctx context.Context, a iam.Actor, org auth.OrgID, f DeviceFilter) (n int64, err error) {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return 0, err
	}
	if err := f.check(); err != nil {
		return 0, err
	}
	if h.Limited {
		f.groups = h.Groups
		if len(f.groups) == 0 {
			return 0, nil
		}
	}
	if f.byDetails() {
		return r.deviceList(org, f).count(ctx)
	}
	q, _ := f.chosen(org, "", "")
	err = r.core.View(ctx, func(tx *store.Tx) error {
		return errs.While("count devices", tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM device WHERE `+strings.Join(q.Where, " AND "), q.Args...).Scan(&n))
	})
	return n, err
}
