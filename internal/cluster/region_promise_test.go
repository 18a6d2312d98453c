package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The promoting node dies before anybody has its roster, and the old primary returns.
func TestPromotionOutlivesItsNode(t *testing.T) {
	t.Parallel()
	east := found(t)
	west := addStandby(t, east, 3)
	require.OK(t, east.stop())
	require.EventuallyOK(t, time.Minute, "the standby is promoted", func() error {
		_, err := west[0].promote(t.Context(), promotionRequest{Region: "west"})
		return err
	})
	refused(t, west[0].stop(), "was promoted")
	require.OK(t, errors.Join(west[1].stop(), west[2].stop()))
	west[1], west[2], east = west[1].reopen(t), west[2].reopen(t), east.reopen(t)
	require.EventuallyOK(t, time.Minute, "the old primary hears most of the standby", func() error {
		if east.reachable([]uint64{west[1].ID(), west[2].ID()}) < 2 {
			return errSilent
		}
		return nil
	})
	if east.view(east.roster.get()).confirmsEpoch(east.ID()) {
		t.Fatal("the old primary may serve, and would lose what it acknowledges")
	}

	// A second promotion would win, even with a clock that is behind.
	v := west[1].view(west[1].roster.get())
	second := v.describePromotion("west", []uint64{3, 3, 3}, time.Now().Add(-time.Hour))
	west[0] = west[0].reopen(t)
	if first := west[0].Promotion(); second.Epoch <= first.Epoch {
		t.Errorf("epoch %d follows epoch %d", second.Epoch, first.Epoch)
	}
	east.followPromotion(t)
}

func TestFailedPromotionLeavesThePrimaryFree(t *testing.T) {
	t.Parallel()
	east := found(t)
	west := addStandby(t, east, 3)
	require.OK(t, errors.Join(east.stop(), west[2].stop()))
	require.EventuallyOK(t, time.Minute, "a promotion is possible", func() error {
		_, err := west[0].client.PlanPromotion(t.Context(), "west")
		if west[0].Answers(west[2].ID()) {
			return errors.New("the stopped node still counts")
		}
		return err
	})
	for _, step := range []struct{ file, why string }{
		{filepath.Join(west[1].dir, promisesName), "at least half of region west must record"},
		{filepath.Join(west[0].dir, rosterName), "cannot write to its data folder"},
	} {
		require.OK(t, os.Mkdir(step.file+".new", 0o700)) // writeFile fails, as on a full disk
		_, err := west[0].promote(t.Context(), promotionRequest{Region: "west"})
		refused(t, err, step.why)
		require.OK(t, os.Remove(step.file+".new"))
	}
	east.reopen(t).leaderOf(t, Control)
}
