package devices

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An insertBatch creates devices in one transaction. It does the lookups of Insert once for all devices.
type insertBatch struct {
	*Service
	tx       *store.Tx
	existing map[records.DeviceName]bool
	// usual says that no name belongs to a deleted device or another client, or could be mistaken for such a name.
	usual    bool
	classes  map[string]string // by type
	gateways map[string]bool   // those that are already checked and notified of the change
}

func (r *Service) newInsertBatch(ctx context.Context, tx *store.Tx, org auth.OrgID, wanted []MadeDevice) (*insertBatch, error) {
	b := &insertBatch{Service: r, tx: tx, existing: map[records.DeviceName]bool{}, classes: map[string]string{}, gateways: map[string]bool{}}
	var names []records.DeviceName
	for _, d := range wanted {
		if auth.CheckName("type", d.Type) == nil && auth.CheckDeviceID("id", d.ID) == nil {
			names = append(names, d.Name())
		}
	}
	found, err := Of(org, "", "").Among(ctx, tx, names)
	if err != nil {
		return nil, err
	}
	for _, name := range found {
		b.existing[name] = true
	}
	b.usual, err = areUsual(ctx, tx, org, names)
	return b, errs.While("look up the names of new devices", err)
}

// areUsual reports whether CheckNewID, takeID and Affected would find nothing for any of the names.
func areUsual(ctx context.Context, tx *store.Tx, org auth.OrgID, names []records.DeviceName) (bool, error) {
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		var ids []string
		for _, name := range some {
			ids = append(ids, name.ID)
		}
		if slices.ContainsFunc(ids, func(id string) bool { return auth.CheckName("id", id) != nil }) {
			return false, nil
		}
		q := iam.Statement{Args: []any{org}}
		inNames := q.In("", records.JoinNames(some))
		query := `SELECT EXISTS (SELECT 1 FROM device WHERE org = $1 AND id` + inNames + `)
			OR EXISTS (SELECT 1 FROM device_tombstone WHERE org = $1 AND source` + inNames + `)
			OR EXISTS (SELECT 1 FROM mqtt_user WHERE org = $1 AND ` + q.In("name", ids) + `)
			OR EXISTS (SELECT 1 FROM device_type WHERE org = $1 AND mapping LIKE '%"where":%')
			OR EXISTS (SELECT 1 FROM tombstone_backfill WHERE org = $1)
			OR EXISTS (SELECT 1 FROM issuer WHERE org = $1 AND unregistered)
			OR EXISTS (SELECT 1 FROM login_service WHERE org = $1)`
		unusual, err := store.Value[bool](ctx, tx, query, q.Args...)
		if err != nil || unusual {
			return false, err
		}
	}
	return true, nil
}

// insert creates a device that does not exist, and returns its effect.
func (b *insertBatch) insert(ctx context.Context, d records.Device, f tokens.Fresh) (records.Device, iam.Effect, error) {
	e := iam.Effect{Org: d.Org, Action: "device.create", Target: d.Name().String()}
	var err error
	if b.classes[d.Type] == "" {
		b.classes[d.Type], err = readClass(ctx, b.tx, d.Org, d.Type)
		if err != nil {
			return d, e, err
		}
	}
	d.Class = b.classes[d.Type]
	e.Detail = map[string]any{"class": d.Class, "gateway": d.Gateway, "registers": d.Registers}
	if len(f.Scram) == 0 {
		e.Detail["scram"] = false
	}
	if b.usual && b.gateways[d.Gateway] && d.Class == records.ClassDevice {
		d, err = b.insertRow(ctx, b.tx, d, f, created) // it affects nobody: no client has had its name
	} else {
		d, err = b.insertWithChecks(ctx, d, f, &e)
	}
	b.existing[d.Name()] = err == nil
	return d, e, err
}

func (b *insertBatch) insertWithChecks(ctx context.Context, d records.Device, f tokens.Fresh, e *iam.Effect) (records.Device, error) {
	d, err := b.insertChecked(ctx, b.tx, d, f, created)
	if err != nil {
		return d, err
	}
	e.Affected, err = Affected(ctx, b.tx, d)
	if err != nil {
		return d, err
	}
	b.gateways[d.Gateway] = true
	return d, AffectGatewayGroup(ctx, b.tx, d.Org, d.Gateway, e)
}
