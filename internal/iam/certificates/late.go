package certificates

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Lateness describes the devices of one type that should have renewed their certificate.
type Lateness struct {
	Org     auth.OrgID
	Type    string
	Devices int
	First   string    // the id of one of them
	Ends    time.Time // the deadline of the first device
}

// ScanRow reads the value from a database row.
func (l *Lateness) ScanRow(row store.Scanner) error {
	return row.Scan(&l.Org, &l.Type, &l.Devices, &l.First, store.UnixTime(&l.Ends))
}

const (
	// selectLate finds the newest certificates c that became late after $1 and up to $2, and end after $3.
	// A certificate is late after five sixths of its life; a device asks for the next after two thirds.
	selectLate = `SELECT c.org, c.type, COUNT(*), MIN(c.device), MIN(c.not_after) FROM device_certificate c
		JOIN device d ON d.org = c.org AND d.type = c.type AND d.id = c.device
		LEFT JOIN recovery_policy p ON p.org = c.org
		LEFT JOIN certificate_recovery r ON r.org = c.org AND r.type = c.type AND r.device = c.device
		WHERE c.late_at > $1 AND c.late_at <= $2 AND c.not_after > $3 AND d.disabled = FALSE AND ` + newest
	// daysToRecover computes for how many days after its expiry c can still be renewed. $4 is the default.
	daysToRecover = `CASE WHEN p.times >= 0 AND p.times <= COALESCE(r.times, 0) THEN 0 ELSE COALESCE(p.days, $4) END`
	byType        = ` GROUP BY c.org, c.type ORDER BY c.org, c.type`
)

// Late returns the devices that have become late between since and now. It leaves out those
// that have renewed an expired certificate before and may do so again, as after each weekend.
func (r *Service) Late(ctx context.Context, since, now time.Time) ([]Lateness, error) {
	const q = selectLate + ` AND (r.times IS NULL OR ` + daysToRecover + ` = 0)` + byType
	all, err := iam.List[Lateness](store.ForAll(ctx), r.core, q, since.UnixMicro(), now.UnixMicro(), now.UnixMicro(), DefaultRecovery.Days)
	if err != nil {
		return nil, fmt.Errorf("look for late renewals: %w", err)
	}
	return all, nil
}

// NearLockout returns the devices that, between since and now, have been late for three quarters of
// the days in which they may renew an expired certificate. Ends is the last moment for that renewal.
func (r *Service) NearLockout(ctx context.Context, since, now time.Time) ([]Lateness, error) {
	ctx = store.ForAll(ctx)
	settings, err := store.Read(ctx, r.core, func(tx *store.Tx) ([]int, error) {
		return store.Column[int](ctx, tx, `SELECT days FROM recovery_policy UNION SELECT 0 UNION SELECT CAST($1 AS BIGINT)`, DefaultRecovery.Days)
	})
	if err != nil {
		return nil, fmt.Errorf("read recovery policies: %w", err)
	}
	var all []Lateness
	for _, days := range settings { // one query for each, so that it reads only a short range of the index
		allowed := time.Duration(days) * 24 * time.Hour
		warnAfter := allowed * 3 / 4
		const q = selectLate + ` AND ` + daysToRecover + ` = $5` + byType
		some, err := iam.List[Lateness](ctx, r.core, q, since.Add(-warnAfter).UnixMicro(), now.Add(-warnAfter).UnixMicro(),
			now.Add(-allowed).UnixMicro(), DefaultRecovery.Days, days)
		if err != nil {
			return nil, fmt.Errorf("look for devices near a lockout: %w", err)
		}
		for _, l := range some {
			l.Ends = l.Ends.Add(allowed)
			all = append(all, l)
		}
	}
	return all, nil
}

// StillLate reports whether a device of a type that was late at some time between first and last has still not renewed. A device counts
// if its certificate was valid then or, with recoverable, could still be renewed. So a device stays late after its certificate expires.
func (r *Service) StillLate(ctx context.Context, org auth.OrgID, typ string, first, last time.Time, recoverable bool) (bool, error) {
	var day time.Duration
	which := ` AND (r.times IS NULL OR ` + daysToRecover + ` = 0)` // as in Late
	if recoverable {
		day, which = 24*time.Hour, ""
	}
	const allowed = `CAST($8 AS BIGINT) * (` + daysToRecover + `)`
	q := selectLate + which + ` AND c.org = $5 AND c.type = $6 AND c.not_after + ` + allowed + ` > $7 AND c.late_at + ` + allowed + ` * 3 / 4 <= $2` + byType
	all, err := iam.List[Lateness](iam.ForOrg(ctx, org), r.core, q,
		0, last.UnixMicro(), 0, DefaultRecovery.Days, org, typ, first.UnixMicro(), day.Microseconds())
	if err != nil {
		return false, fmt.Errorf("look for late renewals: %w", err)
	}
	return len(all) > 0, nil
}
