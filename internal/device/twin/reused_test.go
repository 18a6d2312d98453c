package twin

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestQueuedEventsOfADeletedDeviceDoNotCount(t *testing.T) {
	t.Parallel()
	w := start(t)
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1", "last": "$append($state.last, $event.n)"})
	w.activate(ours)
	w.fail(errDisk)
	w.send(ours, "d", "e", `{"n":1}`, 1)
	w.close()
	w.fail(nil)
	require.OK(t, w.Registry.Devices.DeleteDevice(t.Context(), root, ours, "t", "d"))
	_, _, err := w.Registry.Devices.CreateDevice(t.Context(), root, records.Device{Org: ours, Type: "t", ID: "d"})
	require.OK(t, err)
	w.open()
	w.send(ours, "d", "e", `{"n":2}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":1,"last":[2],"temperature":0}`)
}
