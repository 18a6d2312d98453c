package route

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestBacklogOfADeletedDeviceStaysOutOfItsSuccessorsGroup(t *testing.T) {
	f := start(t)
	ctx, service := t.Context(), f.registry.Devices
	_, err := service.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"})
	require.OK(t, err)
	meter := records.Device{Org: ours, Type: "meter", ID: "m1"}
	_, _, err = service.CreateDevice(ctx, root, meter)
	require.OK(t, err)
	f.owner = f.key(records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}})
	f.create("mine", f.toReceiver("#"))
	require.OK(t, f.SetPaused(ctx, f.owner, ours, "mine", true))
	f.publish(meter1, "1")

	for range 2 { // more reuses than the owner has devices, so that they are looked up by name
		require.OK(t, service.DeleteDevice(ctx, root, ours, "meter", "m1"))
		_, _, err = service.CreateDevice(ctx, root, meter)
		require.OK(t, err)
	}
	require.OK(t, service.ChangeGroupDevices(ctx, root, ours, "hall", []records.DeviceName{{Type: "meter", ID: "m1"}}, nil))
	require.OK(t, f.SetPaused(ctx, f.owner, ours, "mine", false))
	f.publish(meter1, "2")
	if s := f.await("mine", idle); s.Filtered != 1 {
		t.Errorf("the withheld message is not counted: %+v", s)
	}
	f.has("2")
}
