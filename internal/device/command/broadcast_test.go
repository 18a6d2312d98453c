package command

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// startFleet adds the pumps 1 to 4, and works in batches of two.
func startFleet(t *testing.T) *fixture {
	f := start(t)
	f.batch = 2
	for _, id := range []string{"1", "2", "3", "4"} {
		f.newDevice(records.Device{Type: "pump", ID: id})
	}
	return f
}

func (f *fixture) broadcast(a iam.Actor, r Request) string {
	f.t.Helper()
	b, err := f.StartBroadcast(f.t.Context(), a, f.org, r)
	require.OK(f.t, err)
	return b.ID
}

// afterBatches queues some batches. want is part of "STATE COUNTS REASON".
func (f *fixture) afterBatches(n int, id, want string) {
	f.t.Helper()
	for range n {
		require.OK(f.t, f.queueBatches(f.t.Context()))
	}
	b, err := f.Broadcast(f.t.Context(), f.admin, f.org, id)
	if got := fmt.Sprintln(b.State, b.Counts, b.Reason); err != nil || !strings.Contains(got, want) {
		f.t.Fatalf("got %q (%v), want %q", got, err, want)
	}
}

func (f *fixture) finds(filter Filter, want int) []Command {
	f.t.Helper()
	all, _, err := f.Find(f.t.Context(), f.admin, f.org, filter, iam.Page{})
	if err != nil || len(all) != want {
		f.t.Fatalf("%+v finds %d commands (%v), want %d", filter, len(all), err, want)
	}
	return all
}

func TestBroadcast(t *testing.T) {
	f, ctx := startFleet(t), t.Context()
	_, err := f.Declare(ctx, f.admin, f.org, "pump", `{"id_field": "id", "commands": [{"name": "stop"}]}`)
	require.OK(t, err)
	_, err = f.StartBroadcast(ctx, f.admin, f.org, Request{Type: "pump", Name: "stpo"})
	f.refused(err, errs.Invalid, "it declares stop")
	_, err = f.StartBroadcast(ctx, f.admin, f.org, Request{Where: " ", Name: "stop"})
	f.refused(err, errs.Invalid, "name either")
	id := f.broadcast(f.admin, Request{Where: `id != "3"`, Name: "stop", Payload: []byte(`{"ramp":5}`)})
	f.afterBatches(1, id, "queueing map[queued:2]")
	f.updatesLeft.Store(0)
	if f.queueBatches(ctx) == nil {
		t.Error("a batch was stored on a full disk")
	}
	f.updatesLeft.Store(math.MaxInt64)
	f.afterBatches(2, id, "queued map[queued:4]")

	own := f.finds(Filter{Device: pump, Broadcast: id}, 1)[0]
	if m := f.connect(mqtt.V5, 1).takes("iot-2/cmd/stop/fmt/json"); string(m.Payload) != `{"id":"`+own.ID+`","ramp":5}` {
		t.Errorf("the payload is %s", m.Payload)
	}
	f.becomes(own.ID, Delivered, "")
	require.OK(t, f.registry.Devices.DeleteDevice(ctx, f.admin, f.org, "pump", "1"))
	f.ahead.Store(int64(2 * DefaultTTL))
	for range 2 { // before the ends are stored, and after
		f.afterBatches(0, id, "map[cancelled:1 delivered:1 expired:2]")
		f.finds(Filter{Status: Expired, Broadcast: id}, 2)
		f.finds(Filter{Status: Queued}, 0)
		require.OK(t, f.sweep(ctx))
	}
	f.ahead.Store(int64((keptDays + 1) * 24 * time.Hour))
	require.OK(t, f.sweep(ctx))
	_, err = f.Broadcast(ctx, f.admin, f.org, id)
	f.refused(err, errs.NotFound, "not found")
}

func TestBroadcastIsCancelledAtOnce(t *testing.T) {
	f, ctx := startFleet(t), t.Context()
	sent, err := f.Send(ctx, f.admin, f.org, Request{Type: "pump", Name: "stop"})
	require.OK(t, err)
	begun := f.broadcast(f.admin, Request{Type: "pump", Name: "stop"})
	f.afterBatches(1, begun, "queued:2")
	for _, id := range []string{sent[0].Broadcast, begun} {
		_, err := f.CancelBroadcast(ctx, f.admin, f.org, id)
		require.OK(t, err)
	}
	f.send("next", "")
	f.connect(mqtt.V5, 1).takes("iot-2/cmd/next/fmt/json")
	for range 2 {
		f.afterBatches(1, begun, "cancelled map[cancelled:2]")
		f.finds(Filter{Status: Cancelled}, 7)
		require.OK(t, f.endCancelled(ctx))
	}
}

func TestInterruptedSendIsNotShownAsComplete(t *testing.T) {
	f, ctx := start(t), t.Context()
	f.addOffline(maxBatch)
	request := Request{Type: "pump", Name: "stop"}
	f.updatesLeft.Store(1)
	_, err := f.Send(ctx, f.admin, f.org, request)
	f.refused(err, errs.Conflict, "only for the first 200 of 201")
	f.updatesLeft.Store(math.MaxInt64)
	all, _, err := f.Broadcasts(ctx, f.admin, f.org, iam.Page{})
	require.OK(t, err)
	f.afterBatches(1, all[0].ID, "stopped map[queued:200] its request was interrupted after 200 of 201 devices")

	sent := require.Value(f.Send(ctx, f.admin, f.org, request))
	f.afterBatches(0, sent[0].Broadcast, "queued map[queued:201] \n")
}

func TestBroadcastFailsOnlyUnfitDevices(t *testing.T) {
	f, ctx := startFleet(t), t.Context()
	_, err := f.registry.Devices.CreateDeviceType(ctx, f.admin, records.DeviceType{Org: f.org, ID: "valve"})
	require.OK(t, err)
	f.newDevice(records.Device{Type: "valve", ID: "1"})
	_, err = f.Declare(ctx, f.admin, f.org, "valve", `{"id_field": "id"}`)
	require.OK(t, err)
	id := f.broadcast(f.admin, Request{Where: `id = "1"`, Name: "stop", Format: Text})
	f.afterBatches(4, id, "queued map[failed:1 queued:1]")
	f.becomes(f.finds(Filter{Status: Failed}, 1)[0].ID, Failed, "must be a JSON object")
}

func TestRestoreStopsBroadcast(t *testing.T) {
	f := startFleet(t)
	id := f.broadcast(f.admin, Request{Type: "pump", Name: "stop"})
	f.afterBatches(1, id, "queued:2")
	f.restored.Store(time.Now().UnixMicro())
	f.afterBatches(1, id, "stopped map[cancelled:2] it was restored")
}

func TestBroadcastOfLimitedSender(t *testing.T) {
	f, ctx := startFleet(t), t.Context()
	_, err := f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: f.org, ID: "north"})
	require.OK(t, err)
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, f.org, "north", []records.DeviceName{{Type: "pump", ID: "1"}, pump}, nil))
	key := records.Application{Org: f.org, Role: "owner", Limited: true, Groups: []string{"north"}}
	key, _, err = f.registry.Applications.CreateApplication(ctx, f.admin, key)
	require.OK(t, err)
	limited := iam.Actor{Principal: key.Principal()}
	own := f.broadcast(limited, Request{Type: "pump", Name: "stop"})
	others := f.broadcast(f.admin, Request{Type: "pump", Name: "stop"})
	_, err = f.CancelBroadcast(ctx, limited, f.org, others)
	f.refused(err, errs.NotFound, others)
	if seen, _, err := f.Broadcasts(ctx, limited, f.org, iam.Page{}); err != nil || len(seen) != 1 {
		t.Errorf("it sees %d broadcasts: %v", len(seen), err)
	}
	f.afterBatches(1, own, "queueing map[queued:1]")
	require.OK(t, f.registry.Applications.SetApplicationDisabled(ctx, f.admin, f.org, limited.Principal.ID, true))
	f.afterBatches(1, own, "stopped map[queued:1] its sender may no longer")
	f.newOrg(records.ProfileIoT2, records.DeviceType{ID: "pump"})
	_, err = f.Broadcast(ctx, f.admin, f.org, own)
	f.refused(err, errs.NotFound, own)
}

func TestBroadcastStopsWhenItsSenderLosesDevices(t *testing.T) {
	f, ctx := startFleet(t), t.Context()
	_, err := f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: f.org, ID: "north"})
	require.OK(t, err)
	members := []records.DeviceName{{Type: "pump", ID: "1"}, {Type: "pump", ID: "3"}, {Type: "pump", ID: "4"}}
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, f.org, "north", members, nil))
	key, _, err := f.registry.Applications.CreateApplication(ctx, f.admin, records.Application{Org: f.org, Role: "owner"})
	require.OK(t, err)
	begin := func() string {
		id := f.broadcast(iam.Actor{Principal: key.Principal()}, Request{Type: "pump", Name: "stop"})
		f.afterBatches(1, id, "queueing")
		return id
	}

	id := begin()
	key.Limited, key.Groups = true, []string{"north"}
	require.OK(t, f.registry.Applications.SetApplicationRights(ctx, f.admin, key))
	f.afterBatches(1, id, "stopped map[queued:2] the account that began it has been limited")

	f.afterBatches(3, begin(), "queued map[queued:3]")

	id = begin()
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, f.org, "north", nil, members[2:]))
	f.afterBatches(3, id, "stopped map[queued:2] 1 of its 3 devices left")

	id = begin()
	require.OK(t, f.registry.Devices.DeleteGroup(ctx, f.admin, f.org, "north"))
	f.afterBatches(1, id, `stopped map[queued:1] the group "north" was deleted`)
}

// BenchmarkBroadcast queues a command for b.N devices that are offline.
func BenchmarkBroadcast(b *testing.B) {
	f := start(b)
	f.addOffline(b.N)
	b.ResetTimer()
	id := f.broadcast(f.admin, Request{Type: "pump", Name: "stop"})
	f.afterBatches(b.N/f.batch+2, id, fmt.Sprintf("queued map[queued:%d]", b.N+1))
}

// addOffline adds n pumps.
func (f *fixture) addOffline(n int) {
	ctx := iam.ForOrg(f.t.Context(), f.org)
	require.OK(f.t, f.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $2)
			INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
			SELECT $1, 'pump', '0' || i, '0' || i, 'Device', $3, 1, 1 FROM n`, f.org, n, []byte{0})
	}))
}

// In a large fleet, only these recipients and topics decide whether a device is looked up.
func TestDraftKnowsWhoReceivesItAndHow(t *testing.T) {
	t.Parallel()
	for want, begin := range map[string]func(*testing.T) *fixture{
		"pump:7 iot-2/type/pump/id/7/cmd/stop/fmt/json":                 startFleet,
		"pump:7 7 " + jobTopics + "notify " + jobTopics + "notify-next": startJobs,
	} {
		t.Run("", func(t *testing.T) {
			f := begin(t)
			sent, err := f.Send(t.Context(), f.admin, f.org, Request{Where: `id = "7"`, Name: "stop"})
			require.OK(t, err)
			var got []string
			for _, r := range sent[0].recipients {
				got = append(got, r.Who.ID)
			}
			for _, m := range sent[0].ways {
				got = append(got, m.Topic.String())
			}
			if strings.Join(got, " ") != want {
				t.Errorf("got %v, want %s", got, want)
			}
		})
	}
}
