package presence

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxDays is for how many days usage is told at one time.
const maxDays = 366

// A Day is what an organisation used on a day, by UTC.
type Day struct {
	Date    time.Time
	Bytes   int64 // of MQTT and HTTP messaging, sent and received
	Devices int64 // that were connected on it
}

func dayOf(t time.Time) int64 { return t.Unix() / (24 * 60 * 60) }

// writeCarried adds to today what was sent and received since it was called last. What
// cannot be written is written the next time.
func (s *Service) writeCarried(ctx context.Context) error {
	for org, n := range s.Carried() {
		if n != 0 {
			s.used[org] += n
		}
	}
	if len(s.used) == 0 {
		return nil
	}
	day := dayOf(s.Now())
	err := s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for org, n := range s.used {
			const q = `INSERT INTO usage_day (org, day, bytes) SELECT id, $2, $3 ` + records.FromOrg + `
				ON CONFLICT (org, day) DO UPDATE SET bytes = usage_day.bytes + excluded.bytes`
			if _, err := tx.ExecContext(ctx, q, org, day, n); err != nil {
				return fmt.Errorf("write usage: %w", err)
			}
		}
		return nil
	})
	if err != nil {
		return outage.Wrap(err)
	}
	clear(s.used)
	return nil
}

func (s *Service) countDevices(ctx context.Context) error { return s.countOn(ctx, dayOf(s.Now())) }

// countOn counts the devices that were connected on a day, which is today or has just
// ended. Of each only the last connection is known, which is enough for that.
func (s *Service) countOn(ctx context.Context, day int64) error {
	from, to := time.Unix(day*24*60*60, 0).UnixMicro(), time.Unix((day+1)*24*60*60, 0).UnixMicro()
	return outage.Wrap(s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		const q = `INSERT INTO usage_day (org, day, devices)
			SELECT org, $1, COUNT(*) FROM client_state WHERE kind <> 3 AND (connected AND connected_at < $3 OR disconnected_at >= $2) GROUP BY org
			ON CONFLICT (org, day) DO UPDATE SET devices = CASE WHEN excluded.devices > usage_day.devices THEN excluded.devices ELSE usage_day.devices END`
		_, err := tx.ExecContext(ctx, q, day, from, to)
		return errs.While("count devices", err)
	}))
}

// Usage returns what an organisation used on each day of a time, both ends included.
func (s *Service) Usage(ctx context.Context, a iam.Actor, org auth.OrgID, from, to time.Time) ([]Day, error) {
	ctx, _, err := s.DeviceRegistry.Reach(ctx, a, org, rbac.LimitRead, rbac.WholeOrg)
	if err != nil {
		return nil, err
	}
	first, last := dayOf(from), dayOf(to)
	if last < first || last-first >= maxDays {
		return nil, errs.E(errs.Invalid, "the end must not be before the start, and at most %d days after it", maxDays-1)
	}
	all := make([]Day, last-first+1)
	err = outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		for i := range all {
			all[i] = Day{Date: time.Unix((first+int64(i))*24*60*60, 0).UTC()}
		}
		if today := dayOf(s.Now()); first <= today && today <= last { // the stored count is up to an hour old
			const q = `SELECT COUNT(*) FROM client_state WHERE org = $1 AND kind <> 3 AND (connected OR disconnected_at >= $2)`
			d := &all[today-first]
			if err := tx.QueryRowContext(ctx, q, org, d.Date.UnixMicro()).Scan(&d.Devices); err != nil {
				return fmt.Errorf("count devices: %w", err)
			}
		}
		const query = `SELECT day, bytes, devices FROM usage_day WHERE org = $1 AND day BETWEEN $2 AND $3`
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var day, bytes, devices int64
			if err := rows.Scan(&day, &bytes, &devices); err != nil {
				return err
			}
			all[day-first].Bytes, all[day-first].Devices = bytes, max(devices, all[day-first].Devices)
			return nil
		}, query, org, first, last)
		return errs.While("list usage", err)
	}))
	return all, err
}
