package bulk

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func TestLocksAndDeletionsShareCommits(t *testing.T) {
	const size = deleteAtOnce + 2
	w, ctx := newWorld(t, size), t.Context()
	commits := 0
	w.Atomically = func(ctx context.Context, a iam.Actor, org auth.OrgID, edit func(context.Context) error) error {
		commits++
		require.OK(t, w.Registry.Atomically(ctx, a, org, edit))
		return nil
	}
	for _, step := range []struct{ do, record string }{{Lock, "lock.create"}, {Delete, "device.delete"}} {
		j, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: step.do, Reason: "stolen"}})
		require.OK(t, err)
		require.OK(t, w.work(ctx))
		found, _, err := w.record.Search(ctx, audit.Scope{Org: ours}, audit.Filter{RequestID: j.ID, Action: step.record}, audit.Page{Limit: 100})
		require.OK(t, err)
		targets := map[string]bool{}
		for _, record := range found {
			targets[record.Target] = true
		}
		if now := read(t, w, j); now.Done != size || len(targets) != size {
			t.Errorf("%s: %d are done and %d audited, want %d", step.do, now.Done, len(targets), size)
		}
	}
	if commits != 3 {
		t.Errorf("it took %d shared commits, want 3", commits)
	}
}
