package access

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Barred returns the mapped devices that are disabled or locked out, so that no other client may act for them. It is nil
// if there are none. On the standard topics a client can only name itself or its attached devices, which needs no such list.
func (r *Guard) Barred(ctx context.Context, a *Account) (*auth.Barred, error) {
	if len(a.topics.GrantTemplates()) == 0 {
		return nil, nil
	}
	return r.BarredIn(ctx, a.Principal.Org)
}

// A barredList is the cached result of BarredIn. No change announces that a lock has expired, so it has an end of its own.
type barredList struct {
	barred auth.Barred
	until  time.Time // when the first of its locks expires; zero: never
}

// BarredIn is Barred for an organisation that has mappings.
func (r *Guard) BarredIn(ctx context.Context, org auth.OrgID) (*auth.Barred, error) {
	list, generation := r.barred.Get(org)
	if list == nil || !list.until.IsZero() && !r.core.Now().Before(list.until) {
		var err error
		list, err = store.Read(iam.ForOrg(ctx, org), r.core, func(tx *store.Tx) (*barredList, error) { return r.readBarred(ctx, tx, org) })
		if err != nil {
			return nil, errs.While("read barred devices", err)
		}
		r.barred.Put(org, list, generation)
	}
	if list.barred.Empty() {
		return nil, nil
	}
	return &list.barred, nil
}

func (r *Guard) readBarred(ctx context.Context, tx *store.Tx, org auth.OrgID) (*barredList, error) {
	const disabled = `SELECT d.type || ':' || d.id FROM device d JOIN device_type t ON t.org = d.org AND t.id = d.type
		WHERE d.org = $1 AND d.disabled AND t.mapping <> ''`
	names, err := store.Column[string](ctx, tx, disabled, org)
	if err != nil {
		return nil, err
	}
	const locks = `SELECT ` + records.LockColumns + ` FROM lockout WHERE org = $1 AND (expires_at = 0 OR expires_at > $2) ORDER BY target`
	all, err := store.List(ctx, tx, (*records.Lock).ScanRow, locks, org, r.core.Now().UnixMicro())
	if err != nil {
		return nil, err
	}
	var types []string
	var until time.Time
	for _, l := range all {
		if !l.Expires.IsZero() && (until.IsZero() || l.Expires.Before(until)) {
			until = l.Expires
		}
		if device, ok := l.Device(); ok {
			names = append(names, device)
		} else if l.Kind == records.LockType {
			types = append(types, l.Target)
		}
	}
	return &barredList{auth.Barred{Devices: nameset.Of(names...), Types: slices.Compact(types)}, until}, nil
}
