package history

import (
	"context"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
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
		require.OK(t, h.Paused(t.Context(), recordedOrg, func() error {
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

// An awayStore is a history whose group has no leader.
type awayStore struct{ tsdb.Database }

func (awayStore) Append(context.Context, auth.OrgID, []tsdb.Reading, *tsdb.Position) ([]tsdb.Outcome, error) {
	return nil, errs.E(errs.Unavailable, "a partition is away")
}

// A session begins while the history is away, and its recorder ends before the old position is reset.
func TestNewSessionIgnoresTheOldPosition(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	readings := h.Store
	require.OK(t, h.Paused(ctx, recordedOrg, func() error {
		_, err := readings.Append(ctx, recordedOrg, nil, &tsdb.Position{Offset: 100})
		require.OK(t, err)
		h.Store = awayStore{readings}
		return h.local.Drop(ctx, owner(recordedOrg))
	}))
	h.publish("hall", 1, "7")
	h.acks.Wait()
	require.OK(t, h.Paused(ctx, recordedOrg, func() error {
		h.Store = readings
		// Reading the event makes it count as sent, as a crash does.
		c := consumer.New(consumer.Config{Engine: h.local, ReadSize: 1})
		_, err := c.Claim(ctx, engine.Claim{ID: engine.SessionID{Owner: owner(recordedOrg), Client: "history"}, Expiry: engine.Forever})
		require.OK(t, err)
		_, err = c.Consume(ctx, func(ctx context.Context, events *consumer.Batch) error {
			for range events.All(ctx) {
				return errs.E(errs.Unavailable, "crashed")
			}
			return nil
		})
		h.refused("the crash", errs.Unavailable, err)
		return c.Close(ctx)
	}))
	h.finish()
	if got := h.values("hall"); !slices.Equal(got, []string{"7"}) {
		t.Errorf("recorded %v", got)
	}
}
