package presence

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A device that is quiet on purpose looks the same in its readings as one that is away. Its connection tells them apart.
//
// An outage begins when a device's long connection ends, and lasts until its next one. A device that wakes only to report has
// none, because its connections are short. Nor is it an outage if the server has ended the connection: the device then keeps its messages.

const (
	// minOutage is the least length of an outage, and of the connection before it.
	minOutage = 5 * time.Minute
	// maxOutages is how many are kept of a device.
	maxOutages = 1000
	// maxFleetOutages is how many ReadOutages returns, the latest first.
	maxFleetOutages = 100_000

	stillAway = int64(1) << 48 // Unix milliseconds
)

// An Outage is a time at which a device was away, in Unix milliseconds. To is far in the future if it still is.
type Outage struct {
	Device   records.DeviceName
	From, To int64
}

// beginsOutage reports whether the end of a connection does. The times are Unix microseconds.
func beginsOutage(connected, disconnected int64, cause string) bool {
	return cause != ByServer && connected != 0 && disconnected-connected >= minOutage.Microseconds()
}

// writeOutages ends or begins an outage of a device whose row has been old.
func writeOutages(ctx context.Context, tx *store.Tx, n *news, old storedRow) error {
	typ, id := n.Who.TypeAndID()
	const own = ` WHERE org = $1 AND type = $2 AND device = $3`
	run := func(query string, args ...any) error {
		return store.Exec(ctx, tx, query, append([]any{n.Who.Org, typ, id}, args...)...)
	}
	wasAway := !old.online && beginsOutage(old.connected, old.disconnected, old.cause)
	from := old.disconnected / 1000
	switch {
	case wasAway && n.connected != 0 && n.connected-old.disconnected < minOutage.Microseconds():
		return run(`DELETE FROM outage`+own+` AND from_ms = $4`, from)
	case wasAway && n.connected != 0:
		if err := run(`UPDATE outage SET to_ms = $5`+own+` AND from_ms = $4`, from, n.connected/1000); err != nil {
			return err
		}
		return run(`DELETE FROM outage`+own+` AND from_ms <= (SELECT from_ms FROM outage`+own+` ORDER BY from_ms DESC LIMIT 1 OFFSET $4)`, maxOutages)
	case old.online && n.connected == 0 && !n.Connected && beginsOutage(old.connected, n.disconnected, n.Cause):
		const insert = `INSERT INTO outage (org, type, device, from_ms, to_ms)
			SELECT d.org, d.type, d.id, CAST($4 AS BIGINT), CAST($5 AS BIGINT)` + records.FromAllDevices + `
			WHERE d.org = $1 AND d.type = $2 AND d.id = $3 ON CONFLICT DO NOTHING`
		return run(insert, n.disconnected/1000, stillAway)
	}
	return nil
}

// ReadOutages returns the outages that overlap a period, of one device or, if that is zero, of all.
// The latest comes first. It checks no permission.
func ReadOutages(ctx context.Context, db store.Viewer, org auth.OrgID, device records.DeviceName, from, to int64, now time.Time) ([]Outage, error) {
	query := `SELECT type, device, from_ms, to_ms FROM outage WHERE org = $1 AND to_ms > $2 AND from_ms < $3`
	args := []any{org, from, min(to, now.Add(-minOutage).UnixMilli()), maxFleetOutages}
	if device != (records.DeviceName{}) {
		query, args = query+` AND type = $5 AND device = $6`, append(args, device.Type, device.ID)
	}
	fields := func(o *Outage) []any { return []any{&o.Device.Type, &o.Device.ID, &o.From, &o.To} }
	all, err := store.Collect(store.ForOrg(ctx, string(org)), db, fields, query+` ORDER BY to_ms DESC LIMIT $4`, args...)
	return all, errs.While("read outages", err)
}
