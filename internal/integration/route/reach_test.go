package route

import (
	"encoding/json"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const meter2 = "site/yard/m2/data"

// withHall registers the meters m1 and m2, and puts the first into the group hall.
func (f *fixture) withHall() {
	ctx := f.t.Context()
	for _, id := range []string{"m1", "m2"} {
		_, _, err := f.registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "meter", ID: id})
		require.OK(f.t, err)
	}
	f.createHall("m1")
}

func (f *fixture) createHall(meter string) {
	ctx := f.t.Context()
	require.Value(f.registry.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"}))
	require.OK(f.t, f.registry.Devices.ChangeGroupDevices(ctx, root, ours, "hall", []records.DeviceName{{Type: "meter", ID: meter}}, nil))
}

func (f *fixture) limitOwner(groups ...string) {
	key := records.Application{Org: ours, Key: f.owner.Principal.ID, Role: rbac.Owner, Limited: groups != nil, Groups: groups}
	require.OK(f.t, f.registry.Applications.SetApplicationRights(f.t.Context(), root, key))
}

// storeWithoutReach stores the only route as format 19 had it.
func (f *fixture) storeWithoutReach() {
	ctx := store.ForAll(f.t.Context())
	r := require.Value(f.records(ctx, ours))[0]
	r.Owner.Reach = nil
	body := string(require.Value(json.Marshal(r)))
	require.OK(f.t, f.cfg.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, `UPDATE route SET body = $1`, body) }))
}

func TestNoEditWidensARoute(t *testing.T) {
	f, ctx := start(t), t.Context()
	f.withHall()
	admin := f.owner
	f.owner = f.key(records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}})
	f.create("out", f.toReceiver("site/#"))
	f.storeWithoutReach()
	require.OK(t, ConvertReach(store.ForAll(ctx), f.cfg.DB))
	var want []string
	carriesOnlyTheHall := func(payload string, owner iam.Actor) {
		t.Helper()
		f.publish(meter2, "0")
		f.publish(meter1, payload)
		want = append(want, payload)
		f.await("out", idle)
		f.has(want...)
		if got := require.Value(f.Get(ctx, admin, ours, "out")).Owner; got != owner.Principal {
			t.Errorf("the owner is %v, want %v", got, owner.Principal)
		}
	}
	require.Value(f.Update(ctx, admin, ours, "out", Change{Password: new("new"), From: new("#")}))
	carriesOnlyTheHall("1", f.owner)
	_, err := f.Update(ctx, f.owner, ours, "out", Change{Devices: &Devices{}})
	f.refused(err, errs.Denied, "name groups of your own")
	f.limitOwner()
	carriesOnlyTheHall("2", f.owner)
	require.Value(f.Update(ctx, admin, ours, "out", Change{}))
	carriesOnlyTheHall("3", admin)

	require.OK(t, f.registry.Devices.DeleteGroup(ctx, root, ours, "hall"))
	f.createHall("m2")
	f.publish(meter2, "4")
	f.await("out", in(delivery.Denied))
	f.has("1", "2", "3")
	require.Value(f.Update(ctx, admin, ours, "out", Change{Devices: &Devices{}}))
	f.publish(meter2, "5")
	f.await("out", idle)
	f.has("1", "2", "3", "4", "5")
}

func TestRouteWaitsWhileItsOwnerHasFewerDevices(t *testing.T) {
	f := start(t)
	f.withHall()
	f.create("out", f.toReceiver("site/#"))
	f.limitOwner("hall")
	f.publish(meter2, "1")
	f.publish(meter1, "2")
	f.await("out", in(delivery.Denied))
	f.await("out", func(s delivery.Status) bool { return !s.ErrorTime.IsZero() }) // its worker has noticed too
	f.alerted("route.denied")
	_, err := f.Update(t.Context(), f.owner, ours, "out", Change{Password: new("new")})
	f.refused(err, errs.Denied, "limit it to your own groups")
	f.limitOwner()
	f.await("out", idle)
	f.has("1", "2")
}

func TestRouteOfUnknownReachNeedsAChoice(t *testing.T) {
	f, ctx := start(t), t.Context()
	f.create("out", f.toReceiver("site/#"))
	f.storeWithoutReach()
	require.OK(t, f.registry.Applications.DeleteApplication(ctx, root, ours, f.owner.Principal.ID))
	require.OK(t, ConvertReach(store.ForAll(ctx), f.cfg.DB))
	heir := f.key(records.Application{Org: ours, Role: rbac.Owner})
	_, err := f.Update(ctx, heir, ours, "out", Change{})
	f.refused(err, errs.Conflict, "--limited=false")
	require.Value(f.Update(ctx, heir, ours, "out", Change{Devices: &Devices{}}))
}

func TestRouteWaitsWhileItsGroupIsGone(t *testing.T) {
	f, ctx := start(t), t.Context()
	f.withHall()
	spec := f.toReceiver("site/#")
	spec.Devices = NamedDevices(nil, []string{"hall"})
	f.create("out", spec)
	require.OK(t, f.registry.Devices.DeleteGroup(ctx, root, ours, "hall"))
	f.publish(meter1, "1")
	f.await("out", in(delivery.Denied))
	f.createHall("m1")
	f.publish(meter1, "2")
	f.await("out", in(delivery.Denied))
	require.Value(f.Update(ctx, f.owner, ours, "out", Change{Devices: spec.Devices}))
	f.await("out", idle)
	f.has("1", "2")
}
