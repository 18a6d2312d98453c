package route

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestRouteLimitCanBeRaised(t *testing.T) {
	f := start(t)
	for i := range 20 {
		f.create(fmt.Sprint("r", i), f.toReceiver("site/#"))
	}
	_, err := f.Create(t.Context(), f.owner, ours, "more", f.toReceiver("site/#"))
	f.refused(err, errs.Conflict, "org.routes")
	f.limits.Store(new(quota.Defaults().With(quota.OrgRoutes, 50).With(quota.OrgQueue, 1000)))
	f.create("more", f.toReceiver("site/#"))
	used, err := f.Count(t.Context(), ours)
	require.OK(t, err)
	backlog, _, err := f.backlogLimits(t.Context(), ours)
	require.OK(t, err)
	if used != 21 || backlog != 20 {
		t.Errorf("%d routes with backlogs of %d", used, backlog)
	}
}
