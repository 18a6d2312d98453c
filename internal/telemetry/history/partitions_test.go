package history

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// inPartitions gives the recording an engine that can have partitions. It returns how to change their number.
func (h *recording) inPartitions() (divide func(count int)) {
	e := h.usePartitionedEngine()
	remotetest.Run(h.t, h.Run)
	return func(count int) { require.OK(h.t, e.Repartition(h.t.Context(), recordedOrg, count, "site/{key}/#")) }
}

// usePartitionedEngine replaces the engine, and starts no background work.
func (h *recording) usePartitionedEngine() *partition.Local {
	t, ctx := h.t, h.t.Context()
	e, err := partition.OpenLocal(ctx, embedded.Options{Dir: "messages", FS: vfs.NewMem(), Log: h.Log,
		Sealer: func(ctx context.Context, id auth.OrgID) (embedded.Sealer, error) {
			return h.base.Ring.Sealer(ctx, recordedOrg)
		}})
	require.OK(h.t, err)
	t.Cleanup(func() { require.OK(h.t, e.Close()) })
	require.OK(h.t, h.Paused(ctx, recordedOrg, func() error {
		h.local, h.Engine, h.Mapper.Engine = e.Engine, e.Engine, e.Engine
		return nil
	}))
	return e
}

// Mapped devices and topics are recorded once and in order while the partitions grow, and a type's limit holds for all together.
func TestRecordingInPartitions(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	divide := h.inPartitions()
	const sites, registered = 12, 9
	meter := records.DeviceType{Org: recordedOrg, ID: "meter", Mapping: &mapping.Mapping{Events: []string{"site/{device}/meter"}, Register: registered}}
	_, err := h.Devices.CreateDeviceType(ctx, administrator, meter)
	require.OK(t, err)
	h.TypeChanged(ctx, devices.TypeChange{Org: recordedOrg})

	var want []string
	send := func() error {
		value := fmt.Sprint(len(want))
		want = append(want, value)
		for i := range sites {
			h.publish(fmt.Sprintf("site/%d/meter", i), 1, value)
			h.publish(fmt.Sprintf("site/%d/door", i), 1, value)
		}
		h.acks.Wait()
		return nil
	}
	for _, count := range []int{3, 5} {
		divide(count)
		require.OK(t, send())
		require.OK(t, send())
	}
	h.finish()
	meters := 0
	for i := range sites {
		if got := h.values(fmt.Sprintf("site/%d/door", i)); !slices.Equal(got, want) {
			t.Errorf("door %d has %v", i, got)
		}
		if slices.Equal(h.values(fmt.Sprint("meter:", i)), want) {
			meters++
		}
	}
	if meters != registered {
		t.Errorf("%d meters have all readings", meters)
	}
}
