package history

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	maxTopics = 20
	maxDays   = 36_500
)

// Settings say what an organisation records, and for how long.
type Settings struct {
	Enabled bool
	Devices bool     // its sources are devices; otherwise they are topics
	Topics  []string // filters, where sources are topics
	Keep    tsdb.Retention
}

// A Change changes the settings whose fields are not zero.
type Change struct {
	Enabled *bool
	Topics  []string
	Keep    tsdb.Retention
}

func over(r, base tsdb.Retention) tsdb.Retention {
	return tsdb.Retention{Raw: cmp.Or(r.Raw, base.Raw), Minutes: cmp.Or(r.Minutes, base.Minutes), Hours: cmp.Or(r.Hours, base.Hours), Days: cmp.Or(r.Days, base.Days)}
}

// filters returns what to subscribe to.
func (s Settings) filters() []string {
	switch {
	case !s.Enabled:
		return nil
	case s.Devices:
		return []string{"iot-2/type/+/id/+/evt/+/fmt/+"}
	case len(s.Topics) == 0:
		return []string{"#"}
	}
	return s.Topics
}

func (s Settings) check() error {
	if k := s.Keep; k.Raw < 1 || k.Raw > k.Minutes || k.Minutes > k.Hours || k.Hours > k.Days || k.Days > maxDays {
		return errs.E(errs.Invalid, "retention must be 1 to %d days, and must not shrink from raw (%d) to minutes (%d), hours (%d) and days (%d)", maxDays, k.Raw, k.Minutes, k.Hours, k.Days)
	}
	if s.Devices && len(s.Topics) > 0 {
		return errs.E(errs.Invalid, "topics: this organisation records the events of all its devices; leave them out")
	}
	for _, t := range s.Topics {
		if _, err := topic.ParseFilter(t); err != nil || len(s.Topics) > maxTopics || strings.Contains(t, "\n") || strings.HasPrefix(t, "$") {
			return errs.E(errs.Invalid, "topics: give at most %d filters such as sensors/#, not %.60q", maxTopics, t)
		}
	}
	return nil
}

// readSettings returns the settings of one organisation or, with "", of all.
func (s *Service) readSettings(ctx context.Context, only auth.OrgID) (all map[auth.OrgID]Settings, err error) {
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		all, err = settingsIn(ctx, tx, only)
		return err
	})
	return all, err
}

func settingsIn(ctx context.Context, tx *store.Tx, only auth.OrgID) (map[auth.OrgID]Settings, error) {
	rows, err := tx.QueryContext(ctx, `SELECT o.id, o.profile, COALESCE(h.enabled, FALSE), COALESCE(h.topics, ''), COALESCE(h.raw_days, 0), COALESCE(h.minute_days, 0),
		COALESCE(h.hour_days, 0), COALESCE(h.day_days, 0) FROM org o LEFT JOIN history_setting h ON h.org = o.id WHERE $1 = '' OR o.id = $1`, only)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	all := map[auth.OrgID]Settings{}
	for rows.Next() {
		var org auth.OrgID
		var profile, topics string
		var set Settings
		if err := rows.Scan(&org, &profile, &set.Enabled, &topics, &set.Keep.Raw, &set.Keep.Minutes, &set.Keep.Hours, &set.Keep.Days); err != nil {
			return nil, err
		}
		set.Devices, set.Topics = profile == records.ProfileIoT2, strings.FieldsFunc(topics, func(r rune) bool { return r == '\n' })
		set.Keep = over(set.Keep, tsdb.Retention{Raw: 90, Minutes: 400, Hours: 1830, Days: maxDays})
		all[org] = set
	}
	return all, rows.Err()
}

// Settings returns an organisation's settings.
func (s *Service) Settings(ctx context.Context, a iam.Actor, org auth.OrgID) (Settings, error) {
	if err := s.Access.May(ctx, a, org, rbac.OrgRead, rbac.SomeDevices); err != nil {
		return Settings{}, err
	}
	all, err := s.readSettings(store.ForOrg(ctx, string(org)), org)
	return all[org], err
}

// Configure changes the settings, and returns once they apply. Turning history off
// keeps what was recorded.
func (s *Service) Configure(ctx context.Context, a iam.Actor, org auth.OrgID, c Change) (set Settings, err error) {
	if err := s.mayManage(ctx, a, org); err != nil {
		return set, err
	}
	ctx = store.ForOrg(ctx, string(org))
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		all, err := settingsIn(ctx, tx, org)
		if set = all[org]; err != nil {
			return err
		}
		if set.Keep = over(c.Keep, set.Keep); c.Enabled != nil {
			set.Enabled = *c.Enabled
		}
		if c.Topics != nil {
			set.Topics = c.Topics
		}
		if err := set.check(); err != nil {
			return err
		}
		if !slices.Equal(set.filters(), all[org].filters()) {
			if err := s.watcher.Reconfigured(ctx, tx, org); err != nil {
				return err
			}
		}
		k, topics := set.Keep, strings.Join(set.Topics, "\n")
		_, err = tx.ExecContext(ctx, `INSERT INTO history_setting (org, enabled, topics, raw_days, minute_days, hour_days, day_days) VALUES ($1, $2, $3, $4, $5, $6, $7)
			ON CONFLICT (org) DO UPDATE SET enabled = $2, topics = $3, raw_days = $4, minute_days = $5, hour_days = $6, day_days = $7`, org, set.Enabled, topics, k.Raw, k.Minutes, k.Hours, k.Days)
		if err != nil {
			return err
		}
		return audit.Append(ctx, tx, event(a, org, "history.update", string(org),
			map[string]any{"enabled": set.Enabled, "topics": topics, "raw_days": k.Raw, "minute_days": k.Minutes, "hour_days": k.Hours, "day_days": k.Days}))
	})
	if err != nil {
		return set, err
	}
	err = s.follow(ctx, org)
	if c.Keep != (tsdb.Retention{}) {
		s.try(ctx, "expire readings", s.Store.Expire(ctx, org, set.Keep, time.Now()))
	}
	return set, err
}

func event(a iam.Actor, org auth.OrgID, action, target string, detail map[string]any) audit.Event {
	return audit.Event{Org: org, Actor: a.Principal, Action: action, Target: target, Detail: detail, Address: a.Address, RequestID: a.RequestID}
}
