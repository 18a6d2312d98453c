package audit

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestTargetUnchanged(t *testing.T) {
	t.Parallel()
	l := newLog(t, 3)
	change := func(ctx context.Context, target int, request string) error {
		e := event(target)
		e.RequestID = request
		return l.db.Update(store.ForAll(ctx), func(tx *store.Tx) error { return Append(ctx, tx, e) })
	}
	guarded, guard, err := l.TargetUnchanged(t.Context(), event(0).Org)
	require.OK(t, err)
	require.OK(t, change(t.Context(), 0, "theirs"))
	if err := change(guarded, 0, "ours"); err == nil || !guard.Missed() {
		t.Errorf("a change of the same target is overwritten: %v", err)
	}
	require.OK(t, change(guarded, 2, "ours"))
	for _, want := range []bool{false, true} {
		if got, err := l.ChangedByOthers(t.Context(), guard); got != want || err != nil {
			t.Errorf("changed by others: %v, want %v: %v", got, want, err)
		}
		require.OK(t, change(t.Context(), 2, "theirs"))
	}
}
