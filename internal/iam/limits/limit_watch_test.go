package limits_test

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestWarningNearALimit(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	var used, warnings int64
	watch := limits.Watch{
		Limits: w.Limits,
		Usage: func(context.Context, auth.OrgID, string) (map[quota.Limit]int64, error) {
			return map[quota.Limit]int64{quota.OrgHistoryChannels: used}, nil
		},
		Warn: func(_ context.Context, of auth.OrgID, _ quota.Limit, _ string) error {
			if of == org {
				warnings++
			}
			return nil
		},
	}
	for _, step := range []struct{ hour, used, want int64 }{{0, 799_999, 0}, {1, 800_000, 1}, {2, 900_000, 1}, {25, 900_000, 2}, {26, 0, 2}, {27, 900_000, 3}} {
		used = step.used
		require.OK(t, watch.Check(t.Context(), time.Unix(step.hour*3600, 0)))
		if warnings != step.want || watch.IsNear(org, quota.OrgHistoryChannels.String()) != (used >= 800_000) {
			t.Errorf("%+v: %d warnings", step, warnings)
		}
	}
}
