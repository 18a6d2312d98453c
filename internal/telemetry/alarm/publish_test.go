package alarm

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// listen returns a function that counts the alarm messages in a session's queue, which refuses when it is full.
func (w *world) listen(e engine.Engine, name string, most int) (queued func() int64) {
	ctx := w.t.Context()
	owner := auth.Principal{Org: w.org, Kind: auth.User, ID: name}
	claim := engine.Claim{ID: engine.SessionID{Owner: owner}, Expiry: time.Hour, Queue: most, Sink: sink{engine.NewSignals()}}
	session := require.Value(e.Claim(ctx, claim)).Session
	require.Value(session.Subscribe(ctx, []engine.Subscription{{Filter: require.Value(topic.ParseFilter("iot-2/type/+/id/+/alarm")), QoS: 1}}))
	return func() int64 { return require.Value(e.Stats(ctx, owner)).Queued }
}

func (w *world) publish() error {
	return w.publishChanges(store.ForOrg(w.t.Context(), string(w.org)), w.org)
}

func TestFullQueueHoldsUpNoAlarm(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	e := w.Engine
	w.listen(e, "forgotten", 1)
	healthy := w.listen(e, "healthy", 100)
	w.create(Rule{Above: new(5.0)})
	for _, value := range []float64{9, 1} {
		w.send("fridge:a", value)
		w.send("fridge:b", value)
		require.OK(t, w.publish())
	}
	require.OK(t, w.publish())
	if n := healthy(); n != 4 {
		t.Errorf("the healthy subscriber has %d messages, want 4", n)
	}
}

// partlyAway is an engine whose partition with fridge a is unavailable.
type partlyAway struct{ engine.Engine }

func (e partlyAway) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	if strings.Contains(m.Topic.String(), "/id/a/") {
		done(errs.E(errs.Unavailable, "the partition has no leader"))
		return
	}
	e.Engine.Publish(ctx, m, done)
}

func TestFailedAlarmMessageRepeatsNoOther(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	e := w.Engine
	queued := w.listen(e, "healthy", 100)
	w.create(Rule{Above: new(5.0)})
	w.send("fridge:a", 9)
	w.send("fridge:b", 9)
	w.Engine = partlyAway{e}
	for range 3 {
		if w.publish() == nil {
			t.Fatal("the failure is not reported")
		}
	}
	if n := queued(); n != 1 {
		t.Fatalf("%d messages during the outage, want 1", n)
	}
	w.Engine = e
	require.OK(t, w.publish())
	if n := queued(); n != 2 {
		t.Errorf("%d messages after the outage, want 2", n)
	}
}
