package limits

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	watchEvery  = 5 * time.Minute
	remindAfter = 24 * time.Hour
)

// A Watch warns organisations that come near a limit on their fleet. For another limit to be
// watched, quota.Limits.Near must know it, and Usage must count it.
type Watch struct {
	Limits *Service
	Usage  func(ctx context.Context, org auth.OrgID, typ string) (map[quota.Limit]int64, error)
	Warn   func(ctx context.Context, org auth.OrgID, limit quota.Limit, summary string) error
	// Checked, which is optional, is called when all organisations have been checked. It may call IsNear.
	Checked func(context.Context) error

	warned map[warning]time.Time
}

// A warning includes the limit's value, so that a changed limit causes a new warning.
type warning struct {
	org   auth.OrgID
	limit quota.Limit
	value int64
}

// Run checks every few minutes until ctx ends.
func (w *Watch) Run(ctx context.Context, log *slog.Logger) {
	background.Run(ctx, log, background.Job{
		Do:      func(ctx context.Context) error { return w.Check(ctx, time.Now()) },
		Every:   watchEvery,
		Failure: "cannot compare the usage with the limits; will retry",
		Warn:    true,
	})
}

// Check looks at every organisation once. It repeats a warning after a day.
func (w *Watch) Check(ctx context.Context, now time.Time) error {
	if w.warned == nil {
		w.warned = map[warning]time.Time{}
	}
	maps.DeleteFunc(w.warned, func(_ warning, at time.Time) bool { return now.Sub(at) >= remindAfter })
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), w.Limits.core, `SELECT id FROM org`)
	for _, org := range orgs {
		if failed := w.checkOrg(iam.ForOrg(ctx, org), org, now); failed != nil {
			err = failed // the others are still checked
		}
	}
	if err != nil || w.Checked == nil {
		return err
	}
	return w.Checked(ctx)
}

// IsNear reports whether an organisation was near the limit with that name at the last check.
func (w *Watch) IsNear(org auth.OrgID, limit string) bool {
	for key := range w.warned {
		if key.org == org && key.limit.String() == limit {
			return true
		}
	}
	return false
}

func (w *Watch) checkOrg(ctx context.Context, org auth.OrgID, now time.Time) error {
	holds, err := w.Limits.Effective(ctx, org)
	if err != nil {
		return err
	}
	used, err := w.Usage(ctx, org, "")
	if err != nil {
		return err
	}
	near := holds.Near(used)
	maps.DeleteFunc(w.warned, func(key warning, _ time.Time) bool { return key.org == org && !slices.Contains(near, key.limit) })
	for _, l := range near {
		key := warning{org, l, holds.Get(l)}
		if _, done := w.warned[key]; done {
			continue
		}
		summary := fmt.Sprintf("The organisation uses %d of the %d that %s allows. At the limit, %s.", used[l], key.value, l, l.AtLimit())
		if err := w.Warn(ctx, org, l, summary); err != nil {
			return err
		}
		w.warned[key] = now
	}
	return nil
}
