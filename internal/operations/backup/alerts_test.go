package backup

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestAlertEndsWithItsCause(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.backUp()
	for _, problem := range []string{"denied", "", "denied again"} {
		require.OK(t, in.note(ctx, system(), in.place.Address, "", nil, func(t *target) { t.PruneError = problem }))
		in.remind(ctx, in.place.Address, pruneFailed)
		require.OK(t, in.resolveAlerts(ctx))
		open, err := store.Value[int](store.ForAll(ctx), in.DB, `SELECT COUNT(*) FROM alert WHERE state = 'open'`)
		if err != nil || (open > 0) != (problem != "") {
			t.Errorf("with the problem %q: %d open alerts, %v", problem, open, err)
		}
	}
}
