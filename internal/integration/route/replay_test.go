package route

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A bridge's replay is forwarded as a message, but not where it would become a reading.
func TestReplayedMessage(t *testing.T) {
	f := start(t)
	rights, err := f.rightsOf(t.Context(), f.owner, ours)
	require.OK(t, err)
	name, err := topic.ParseName(meter1)
	require.OK(t, err)
	for to, want := range map[string]delivery.Verdict{"topic:copy": delivery.Filter, "https://example.com/hook": delivery.Deliver} {
		p, err := newPlan(Spec{From: "site/#", To: to})
		require.OK(t, err)
		st := &stage{org: ours, id: "test", plan: p}
		require.OK(t, f.prepare(t.Context(), st, rights))
		in := delivery.InputOf(&engine.Message{Topic: name, Payload: []byte("1"), Retain: true, Replayed: true})
		if got := st.decide(&in); got.Verdict != want {
			t.Errorf("to %s: %v (%s), want %v", to, got.Verdict, got.Reason, want)
		}
	}
}
