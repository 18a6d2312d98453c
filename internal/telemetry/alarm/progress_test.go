package alarm

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// The real recorder reports what the other tests pretend: its progress advances while it is
// idle, stops at an event that it cannot record, and ends with the history.
func TestRecorderProgress(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	h := w.History
	w.configure(history.Change{Enabled: new(false)})
	if _, running := h.Progress(w.org); running {
		t.Error("there is progress while history is off")
	}
	var attempts, arrived atomic.Int64
	var recovered atomic.Bool
	h.Observe = func(_ context.Context, _ auth.OrgID, all []tsdb.Reading) error {
		arrived.Store(all[0].Arrived)
		attempts.Add(1)
		if !recovered.Load() {
			return errors.New("not now")
		}
		return nil
	}
	w.configure(history.Change{Enabled: new(true)})
	through := func() int64 {
		h.Poll(w.org)
		p, _ := h.Progress(w.org)
		return p.Through
	}
	begun := time.Now().UnixMilli()
	require.Eventually(t, 8*time.Second, "an idle recorder advances", func() bool { return through() > begun })

	w.Engine.Publish(t.Context(), &engine.Message{Org: w.org, Topic: require.Value(topic.ParseName("pump")), QoS: 1, Payload: []byte("1")}, nil)
	require.Eventually(t, 8*time.Second, "the recorder tries twice", func() bool { return through() > 0 && attempts.Load() >= 2 })
	if got := through(); got > arrived.Load() {
		t.Errorf("the progress is %d ms beyond an event that waits", got-arrived.Load())
	}
	recovered.Store(true)
	require.Eventually(t, 8*time.Second, "the recorder catches up", func() bool { return through() > arrived.Load() })
}
