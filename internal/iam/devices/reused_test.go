package devices_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

func TestEveryWayToReuseAnIDSetsTheDeletedDeviceAside(t *testing.T) {
	t.Parallel()
	s := iamtest.NewScene(t)
	ctx, org := t.Context(), string(s.IoT)
	require.OK(t, s.Devices.SetDeviceRegisters(ctx, s.Admin, s.IoT, "g", "g", true))
	gateway, err := s.Verifier.Verify(ctx, s.Good()["gateway"].C)
	require.OK(t, err)
	_, token := s.NewBatch(t, enrolment.Batch{Org: s.IoT, Types: []string{"t"}, Names: "*", Most: 3})
	eventOf := func(id string) string { return "iot-2/type/t/id/" + id + "/evt/e/fmt/json" }
	s.Core().Refusals.Note(refusal.Refusal{Org: org, Principal: "device:" + org + ":t:another", Action: "connect"})
	for id, reuse := range map[string]func(records.Device) error{
		"enrolled": func(d records.Device) error {
			_, err := s.Enrolment.Enrol(ctx, token, records.DeviceName{Type: d.Type, ID: d.ID}, iamtest.NewCSR(t), "192.0.2.9")
			return err
		},
		"imported": func(d records.Device) error {
			_, err := s.Devices.ImportDevices(ctx, s.Admin, s.IoT, []devices.NewDevice{{Device: d, NoSCRAM: true}}, devices.ImportOptions{})
			return err
		},
	} {
		d := records.Device{Org: s.IoT, Type: "t", ID: id}
		require.OK(t, reuse(d))
		s.Core().Refusals.Note(refusal.Refusal{Org: org, Principal: "device:" + org + ":t:" + id, Action: "connect"})
		s.Core().Refusals.Note(refusal.Refusal{Org: org, Principal: gateway.Principal().String(), Action: "publish", Topic: eventOf(id)})
		require.OK(t, s.Devices.DeleteDevice(ctx, s.Admin, s.IoT, "t", id))
		_, token = s.NewBatch(t, enrolment.Batch{Org: s.IoT, Types: []string{"t"}, Names: "*", Most: 3})
		if s.Verifier.Register(ctx, gateway.Ref(), eventOf(id)) == nil {
			t.Errorf("%s: a gateway registers the deleted device again", id)
		}
		require.OK(t, reuse(d))
		lineages, err := s.Devices.Lineages(ctx, s.IoT)
		require.OK(t, err)
		if l := lineages.Of("t:" + id); len(l) != 1 || l[0].Reused == 0 || l[0].Pending == 0 {
			t.Errorf("%s: the tombstones are %+v", id, l)
		}
		if left := s.Core().Refusals.List(org); len(left) != 1 {
			t.Errorf("%s: the refusals are %+v", id, left)
		}
	}
}
