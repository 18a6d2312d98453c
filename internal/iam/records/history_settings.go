package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// HistorySettings say what an organisation records, and for how many days; 0 if the owner has not chosen that.
// The row is created with the organisation. Package history interprets it.
type HistorySettings struct {
	Org     auth.OrgID
	Enabled bool
	Topics  string // one filter on each line
	// MappedOnly says that without filters it records devices, and no other topics.
	MappedOnly bool

	RawDays, MinuteDays, HourDays, DayDays int64

	// These are only read.
	CheckAudit bool // an upgrade has cleared days that the owner may have chosen; writing the settings ends that
	Thinned    ThinnedHistory
}

// ThinnedHistory says what of a history has given way because the space was needed. Times are in Unix milliseconds.
type ThinnedHistory struct {
	ReadingsBefore int64 // single readings and aggregates by minute
	HoursBefore    int64 // aggregates by hour
	Numbers, Texts int64 // how many single readings
}

func (t *ThinnedHistory) fields() []any {
	return []any{&t.ReadingsBefore, &t.HoursBefore, &t.Numbers, &t.Texts}
}

func (h *HistorySettings) fields() []any {
	own := []any{&h.Org, &h.Enabled, &h.Topics, &h.RawDays, &h.MinuteDays, &h.HourDays, &h.DayDays, &h.MappedOnly, &h.CheckAudit}
	return append(own, h.Thinned.fields()...)
}

// ReadHistorySettings returns the settings of one organisation, or with "" of all.
func ReadHistorySettings(ctx context.Context, tx *store.Tx, only auth.OrgID) ([]HistorySettings, error) {
	const q = `SELECT o.id, COALESCE(h.enabled, FALSE), COALESCE(h.topics, ''),
		COALESCE(h.raw_days, 0), COALESCE(h.minute_days, 0), COALESCE(h.hour_days, 0), COALESCE(h.day_days, 0), COALESCE(h.mapped_only, FALSE),
		COALESCE(h.check_audit, FALSE), COALESCE(h.thinned_readings_before, 0), COALESCE(h.thinned_hours_before, 0),
		COALESCE(h.thinned_numbers, 0), COALESCE(h.thinned_texts, 0)
		FROM org o LEFT JOIN history_setting h ON h.org = o.id WHERE $1 = '' OR o.id = $1`
	return store.Collect(ctx, tx, (*HistorySettings).fields, q, only)
}

// WriteHistorySettings replaces an organisation's settings.
func WriteHistorySettings(ctx context.Context, tx *store.Tx, h HistorySettings) error {
	const q = `INSERT INTO history_setting (org, enabled, topics, raw_days, minute_days, hour_days, day_days, mapped_only)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
		ON CONFLICT (org) DO UPDATE SET enabled = $2, topics = $3, raw_days = $4, minute_days = $5, hour_days = $6, day_days = $7, mapped_only = $8,
			check_audit = FALSE`
	return store.Exec(ctx, tx, q, h.Org, h.Enabled, h.Topics, h.RawDays, h.MinuteDays, h.HourDays, h.DayDays, h.MappedOnly)
}

// HistoriesToCheck returns the organisations with CheckAudit: one, or with "" all.
func HistoriesToCheck(ctx context.Context, from store.Viewer, only auth.OrgID) ([]auth.OrgID, error) {
	return store.Column[auth.OrgID](ctx, from, `SELECT org FROM history_setting WHERE check_audit AND ($1 = '' OR org = $1)`, only)
}

// AddThinnedHistory adds to what has given way. why is a sentence for the owner, which TakeUntoldThinning returns.
func AddThinnedHistory(ctx context.Context, tx *store.Tx, org auth.OrgID, more ThinnedHistory, why string) error {
	const create = `INSERT INTO history_setting (org, enabled) VALUES ($1, FALSE) ON CONFLICT (org) DO NOTHING`
	if err := store.Exec(ctx, tx, create, org); err != nil {
		return err
	}
	const add = `UPDATE history_setting SET thinned_numbers = thinned_numbers + $4, thinned_texts = thinned_texts + $5, thinned_untold = $6,
			thinned_readings_before = CASE WHEN $2 > thinned_readings_before THEN $2 ELSE thinned_readings_before END,
			thinned_hours_before = CASE WHEN $3 > thinned_hours_before THEN $3 ELSE thinned_hours_before END
		WHERE org = $1`
	return store.Exec(ctx, tx, add, org, more.ReadingsBefore, more.HoursBefore, more.Numbers, more.Texts, why)
}

// UntoldThinnings is a query for the organisations whose owners have yet to be told of what has given way.
const UntoldThinnings = `SELECT org FROM history_setting WHERE thinned_untold <> ''`

// TakeUntoldThinning returns the totals, and why they have grown since the last call. That is "" if they have not.
func TakeUntoldThinning(ctx context.Context, tx *store.Tx, org auth.OrgID) (total ThinnedHistory, why string, err error) {
	const q = `SELECT thinned_readings_before, thinned_hours_before, thinned_numbers, thinned_texts, thinned_untold FROM history_setting WHERE org = $1`
	if err := tx.QueryRowContext(ctx, q, org).Scan(append(total.fields(), &why)...); err != nil {
		return total, "", err
	}
	return total, why, store.Exec(ctx, tx, `UPDATE history_setting SET thinned_untold = '' WHERE org = $1`, org)
}
