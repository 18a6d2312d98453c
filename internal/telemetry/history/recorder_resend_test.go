package history

import (
	"context"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A halfStored is a history in which one partition has a batch, and another has failed.
type halfStored struct {
	tsdb.Database
	failed bool
}

func (s *halfStored) Append(ctx context.Context, org auth.OrgID, readings []tsdb.Reading, at *tsdb.Position) ([]tsdb.Outcome, error) {
	outcomes, err := s.Database.Append(ctx, org, readings, at)
	if err != nil || s.failed || len(readings) == 0 {
		return outcomes, err
	}
	s.failed = true
	return nil, errs.E(errs.Unavailable, "a partition is away")
}

func (*halfStored) Position(context.Context, auth.OrgID, int) (uint64, error) { return 0, nil }

func TestResentEventsAreRecordedOnce(t *testing.T) {
	t.Parallel()
	for _, remote := range []bool{false, true} {
		h := newRecording(t, remote)
		h.check(h.Paused(t.Context(), recordedOrg, func() error {
			h.Store = &halfStored{Database: h.Store}
			return nil
		}))
		want := []string{"1", "1", "2"}
		for _, value := range want {
			h.publish("hall", 1, value)
		}
		h.finish()
		if got := h.values("hall"); !slices.Equal(got, want) {
			t.Errorf("recorded %v, want %v", got, want)
		}
	}
}
