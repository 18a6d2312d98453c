package partition

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func consumerClaim() engine.Claim {
	k := claimOf("history")
	k.ID.Owner.Kind, k.KeepQoS0 = auth.System, true
	return k
}

// consume claims a consumer's session in one partition, under the present layout.
func (r *rig) consume(partition int) *client {
	layout := require.Value(r.layout(r.t.Context(), testOrg))
	return connect(View[engine.Engine](r.Engine, layout, partition), consumerClaim(), "site/#")
}

// A consumer that has lost its session to a change cannot end the wait that this change has begun.
func TestLostConsumerKeepsNextOneWaiting(t *testing.T) {
	r, ctx := newRig(t, 1, 1), t.Context()
	r.consume(0)
	require.Value(0, r.Repartition(ctx, testOrg, 2, siteKey))
	lost := r.consume(1)
	require.Value(0, r.Repartition(ctx, testOrg, 4, siteKey))
	if _, err := lost.Session.Read(ctx, 0, make([]engine.Entry, 0, 1)); !errors.Is(err, engine.ErrLost) {
		t.Errorf("reading a lost session: %v", err)
	}
	if !r.consume(1).Part.Waits {
		t.Error("the next consumer does not wait for older messages in other partitions")
	}
}

// What a consumer requeues when a growth takes its session counts as older than the growth.
func TestGrowthWaitsForRequeue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ctx, id := newRig(t, 1, 2), t.Context(), consumerClaim().ID
		r.consume(0)
		require.Value(0, r.MarkUnsaved(ctx, id, time.Now()))
		paused := make(chan struct{}, engine.MaxPartitions)
		r.below.beforePause = func() { paused <- struct{}{} }
		grown := make(chan error)
		go func() { grown <- r.Repartition(ctx, testOrg, 4, siteKey) }()

		<-paused
		time.Sleep(time.Second / 2)
		buffered := *message(0, "buffered")
		buffered.Received = time.Now().UnixMilli()
		require.Value(0, r.Requeue(ctx, id, []engine.Message{buffered}))
		require.Value(0, r.MarkUnsaved(ctx, id, time.Time{}))
		require.Value(0, <-grown)
		if marks := r.consume(0).Part.Marks; len(marks) != 1 || marks[0].Last != 1 {
			t.Errorf("the marks %+v leave the message out", marks)
		}
	})
}
