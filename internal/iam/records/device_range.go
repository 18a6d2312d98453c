package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How many devices a DeviceRange has. The first is small, because it often fills a page.
const (
	firstRange = 500
	maxRange   = 16_000
)

// A DeviceRange is a run of consecutive devices of an organisation, by type and ID. A query that may have to read the
// whole fleet uses one transaction for each range, so that a revocation never waits long for a connection to the database.
type DeviceRange struct {
	After DeviceName
	Last  DeviceName // zero: up to the last device
	size  int
}

// Next returns the range that follows r.Last. For the zero range, that is the first.
func (r DeviceRange) Next(ctx context.Context, tx *store.Tx, org auth.OrgID) (DeviceRange, error) {
	next := DeviceRange{After: r.Last, size: min(max(firstRange, 2*r.size), maxRange)}
	const q = `SELECT type, id FROM device WHERE org = $1 AND (type, id) > ($2, $3) ORDER BY type, id LIMIT 1 OFFSET $4`
	last, err := ReadNames(ctx, tx, q, org, r.Last.Type, r.Last.ID, next.size-1)
	if len(last) > 0 {
		next.Last = last[0]
	}
	return next, err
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
