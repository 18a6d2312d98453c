package embedded_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// The sweeper finds the queue of an ended session just as a restore removes the organisation's records.
// The restore brings that session back, so the sweeper must leave its messages alone.
func TestSweeperSparesWhatARestoreBrings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		e, err := embedded.Open(ctx, options(vfs.NewMem()))
		require.OK(t, err)
		defer e.Close()
		for _, client := range []string{"ended", "other"} {
			subscribe(t, claim(t, e, client, time.Hour, &quiet{}), "t", 1)
		}
		require.OK(t, publishWait(e, msg(t, "t", strings.Repeat("shared", 1000), 1)))
		backup, resume, err := e.Snapshot()
		require.OK(t, err)
		resume()
		defer backup.Close()

		e.StopSweeper()
		_, err = e.Claim(ctx, engine.Claim{ID: id("ended"), Clean: true, Sink: &quiet{}})
		require.OK(t, err)
		synctest.Wait()
		finish := e.FindGarbage(t)
		require.OK(t, e.Import(ctx, "a", backup.Export(ctx, "a"), func() error { return nil }))
		finish()

		for _, client := range []string{"ended", "other"} {
			if got := payloads(t, claim(t, e, client, time.Hour, &quiet{})); len(got) != 1 {
				t.Errorf("%s has %d messages after the restore", client, len(got))
			}
		}
	})
}
