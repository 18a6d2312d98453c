package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// rangeSize is how many devices a DeviceRange has at most.
const rangeSize = 500

// A DeviceRange is consecutive devices of an organisation, by type and ID. A query that may have to look at the whole
// fleet takes a transaction for each range, so that a revocation never waits long for a connection to the database.
type DeviceRange struct {
	After DeviceName
	Last  DeviceName // zero: up to the last device
}

// RangeAfter returns the range that follows a device or, with the zero name, the first one.
func RangeAfter(ctx context.Context, tx *store.Tx, org auth.OrgID, after DeviceName) (DeviceRange, error) {
	const q = `SELECT type, id FROM device WHERE org = $1 AND (type, id) > ($2, $3) ORDER BY type, id LIMIT 1 OFFSET $4`
	last, err := ReadNames(ctx, tx, q, org, after.Type, after.ID, rangeSize-1)
	if err != nil || len(last) == 0 {
		return DeviceRange{After: after}, err
	}
	return DeviceRange{After: after, Last: last[0]}, nil
}

// IsFinal reports whether no range follows.
func (r DeviceRange) IsFinal() bool { return r.Last == DeviceName{} }

// Where returns the condition that a row d of device is in the range.
func (r DeviceRange) Where(q *iam.Statement) string {
	where := `(d.type, d.id) > (` + q.Arg(r.After.Type) + `, ` + q.Arg(r.After.ID) + `)`
	if r.IsFinal() {
		return where
	}
	return where + ` AND (d.type, d.id) <= (` + q.Arg(r.Last.Type) + `, ` + q.Arg(r.Last.ID) + `)`
}
