package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// HistorySettings say what an organisation records, and for how many days; 0 is the default.
// The row is created with the organisation. Package history interprets it.
type HistorySettings struct {
	Org     auth.OrgID
	Profile string // the organisation's; it is only read
	Enabled bool
	Topics  string // one filter on each line
	// MappedOnly says that without filters it records devices, and no other topics.
	MappedOnly bool

	RawDays, MinuteDays, HourDays, DayDays int64
}

func (h *HistorySettings) fields() []any {
	return []any{&h.Org, &h.Profile, &h.Enabled, &h.Topics, &h.RawDays, &h.MinuteDays, &h.HourDays, &h.DayDays, &h.MappedOnly}
}

// ReadHistorySettings returns the settings of one organisation, or with "" of all.
func ReadHistorySettings(ctx context.Context, tx *store.Tx, only auth.OrgID) ([]HistorySettings, error) {
	const q = `SELECT o.id, o.profile, COALESCE(h.enabled, FALSE), COALESCE(h.topics, ''),
		COALESCE(h.raw_days, 0), COALESCE(h.minute_days, 0), COALESCE(h.hour_days, 0), COALESCE(h.day_days, 0), COALESCE(h.mapped_only, FALSE)
		FROM org o LEFT JOIN history_setting h ON h.org = o.id WHERE $1 = '' OR o.id = $1`
	return store.Collect(ctx, tx, (*HistorySettings).fields, q, only)
}

// WriteHistorySettings replaces an organisation's settings.
func WriteHistorySettings(ctx context.Context, tx *store.Tx, h HistorySettings) error {
	const q = `INSERT INTO history_setting (org, enabled, topics, raw_days, minute_days, hour_days, day_days, mapped_only)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
		ON CONFLICT (org) DO UPDATE SET enabled = $2, topics = $3, raw_days = $4, minute_days = $5, hour_days = $6, day_days = $7, mapped_only = $8`
	return store.Exec(ctx, tx, q, h.Org, h.Enabled, h.Topics, h.RawDays, h.MinuteDays, h.HourDays, h.DayDays, h.MappedOnly)
}
