package devices_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	org     auth.OrgID = "ours00"
	inNorth string     = `type = "t" and metadata.region = "north"`
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A fleet is an organisation with the device type t.
type fleet struct {
	*registry.Registry
	t  testing.TB
	db store.DB
}

func newFleet(t testing.TB) fleet {
	t.Helper()
	base := registrytest.New(t)
	f := fleet{base.Registry, t, base.DB}
	_, err := f.Orgs.CreateOrg(t.Context(), root, records.Org{ID: org})
	require.OK(t, err)
	_, err = f.Devices.CreateDeviceType(t.Context(), root, records.DeviceType{Org: org, ID: "t", Class: records.ClassDevice})
	require.OK(t, err)
	return f
}

func (f fleet) refuses(err error, why string) {
	f.t.Helper()
	if err == nil || !strings.Contains(errs.Message(err), why) {
		f.t.Errorf("got %v, want %q", err, why)
	}
}

func region(name string) records.DetailsChange {
	return records.DetailsChange{Metadata: []byte(`{"region":"` + name + `"}`)}
}

func (f fleet) create(in string, ids ...string) {
	f.t.Helper()
	var wanted []devices.NewDevice
	for _, id := range ids {
		d := records.Device{Type: "t", ID: id}
		d.Metadata = string(region(in).Metadata)
		wanted = append(wanted, devices.NewDevice{Device: d, NoSCRAM: true})
	}
	made, err := f.Devices.CreateDevices(f.t.Context(), root, org, wanted)
	require.OK(f.t, err)
	require.OK(f.t, made[0].Err)
}

func (f fleet) describe(by iam.Actor, id string, c records.DetailsChange) error {
	_, err := f.Devices.DescribeDevice(f.t.Context(), by, org, "t", id, c)
	return err
}

func (f fleet) report(id string, c records.DetailsChange) {
	f.t.Helper()
	ctx := iam.ForOrg(f.t.Context(), org)
	require.OK(f.t, f.db.Update(ctx, func(tx *store.Tx) error { return f.Devices.Describe(ctx, tx, org, "t", id, c) }))
}

func (f fleet) group(id, where string) records.Group {
	f.t.Helper()
	g, err := f.Devices.CreateGroup(f.t.Context(), root, records.Group{Org: org, ID: id, Where: where})
	require.OK(f.t, err)
	return g
}

func (f fleet) limitedTo(group string) (iam.Actor, error) {
	key := records.Application{Org: org, Role: "owner", Limited: true, Groups: []string{group}}
	key, _, err := f.Applications.CreateApplication(f.t.Context(), root, key)
	return iam.Actor{Principal: key.Principal()}, err
}

// expect compares a group's rows, its counter, its copy in memory and the ledger with the IDs that it should have.
func (f fleet) expect(group string, ids ...string) {
	f.t.Helper()
	ctx := iam.ForOrg(f.t.Context(), org)
	var want []string
	for _, id := range ids {
		want = append(want, "t:"+id)
	}
	rows, err := f.Devices.GroupDevices(ctx, root, org, group)
	require.OK(f.t, err)
	cached, err := f.Devices.Matcher(ctx, devices.WholeOrg(org), selector.Selector{Group: group})
	require.OK(f.t, err)
	const q = `SELECT name FROM rights_fact WHERE kind = 'group' AND parent = $1 AND ended_at = 0 ORDER BY name`
	facts, err := store.Column[string](ctx, f.db, q, group)
	require.OK(f.t, err)
	g, err := f.Devices.Group(ctx, root, org, group)
	require.OK(f.t, err)
	for where, got := range map[string][]string{"table": records.JoinNames(rows), "cache": slices.Collect(cached.Within[0].All()), "ledger": facts} {
		if !slices.Equal(got, want) || int(g.Members) != len(want) {
			f.t.Fatalf("%s counts %d, and its %s has %.200s; want %.200s", group, g.Members, where, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

func (f fleet) receives(a iam.Actor, id string) bool {
	f.t.Helper()
	grant, err := f.Messaging.TopicGrant(f.t.Context(), a, org)
	require.OK(f.t, err)
	event, err := topic.ParseName("iot-2/type/t/id/" + id + "/evt/e/fmt/json")
	require.OK(f.t, err)
	if grant.Receives(event) != auth.NewGrant(grant.Spec().Expanded()).Receives(event) {
		f.t.Errorf("a broker of an earlier release would decide otherwise about %s", id)
	}
	return grant.Receives(event)
}

func TestGroupFollowsItsDevices(t *testing.T) {
	t.Parallel()
	f, ctx := newFleet(t), t.Context()
	f.create("north", "a")
	f.create("south", "b")
	f.group("north", inNorth)
	f.group("enabled", `disabled = false`)
	f.expect("north", "a")
	key, err := f.limitedTo("north")
	require.OK(t, err)

	f.create("north", "c", "d")
	require.OK(t, f.describe(root, "a", region("south")))
	require.OK(t, f.describe(root, "b", region("north")))
	require.OK(t, f.Devices.DeleteDevice(ctx, root, org, "t", "d"))
	f.expect("north", "b", "c")
	if f.receives(key, "a") || !f.receives(key, "b") || f.receives(key, "d") {
		t.Error("the key's grant does not follow its group")
	}
	f.refuses(f.Devices.ChangeGroupDevices(ctx, root, org, "north", records.SplitNames([]string{"t:a"}), nil), "follow from its condition")

	f.group("south", `metadata.region = "south"`)
	f.refuses(f.describe(key, "b", region("south")), "not yours")
	require.OK(t, f.Devices.SetDeviceDisabled(ctx, key, org, "t", "b", true)) // nothing depends on the group enabled
	f.expect("south", "a")
	f.expect("enabled", "a", "c")
}

func TestDeviceCannotMoveItself(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.create("south", "early", "late")
	f.create("north", "member")
	f.report("early", region("north"))
	f.group("north", inNorth)
	f.report("late", region("east"))
	f.report("late", region("north"))
	f.report("member", region("south"))
	require.OK(t, f.describe(root, "late", records.DetailsChange{Info: []byte(`{"model":"X"}`)}))
	f.expect("north", "member")
	require.OK(t, f.describe(root, "late", region("north")))
	f.expect("north", "member")
	require.OK(t, f.describe(root, "late", records.DetailsChange{AdoptMetadata: true}))
	f.expect("north", "late", "member")

	f.group("new", `firmware = "2"`)
	f.report("early", records.DetailsChange{Info: []byte(`{"fwVersion":"2"}`)})
	f.expect("new", "early")
	_, err := f.limitedTo("new")
	f.refuses(err, "by what it reports")
}

// runWhile runs the registry's job, as a server that has just started does, while a group is in a state.
func (f fleet) runWhile(group, state string) {
	f.t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithTimeout(f.t.Context(), 2*time.Minute)
	defer stop()
	running.Go(func() { f.Devices.Run(ctx) })
	for sleep.For(ctx, 10*time.Millisecond) {
		if g, err := f.Devices.Group(ctx, root, org, group); err != nil || g.State != state {
			return
		}
	}
	f.t.Fatalf("%s is still %s", group, state)
}

func TestLargeGroupIsWrittenInBatches(t *testing.T) {
	t.Parallel()
	f, ctx := newFleet(t), t.Context()
	ids := make([]string, 1010)
	for i := range ids {
		ids[i] = fmt.Sprintf("m%04d", i)
	}
	f.create("north", ids...)
	if g := f.group("north", inNorth); g.State != records.GroupFilling {
		t.Fatalf("after one batch: %+v", g)
	}
	_, err := f.Devices.Matcher(ctx, devices.WholeOrg(org), selector.Selector{Group: "north"})
	f.refuses(err, "still being filled")
	f.create("north", "a", "z") // before and after the cursor
	require.OK(t, f.describe(root, "m0000", region("south")))
	require.OK(t, f.describe(root, "m1009", region("south")))
	f.runWhile("north", records.GroupFilling)
	f.expect("north", slices.Concat([]string{"a"}, ids[1:1009], []string{"z"})...)
	page, next, err := f.Devices.GroupMembers(ctx, root, org, "north", iam.Page{Limit: 1, After: "t:m1007"})
	if err != nil || len(page) != 1 || next != "t:m1008" {
		t.Errorf("a page is %v with the cursor %q: %v", page, next, err)
	}

	key, err := f.limitedTo("north")
	require.OK(t, err)
	require.OK(t, f.Devices.DeleteGroup(ctx, root, org, "north"))
	if f.receives(key, "z") {
		t.Error("a deleted group grants access until it is empty")
	}
	_, err = f.limitedTo("north")
	f.refuses(err, "being deleted")
	f.runWhile("north", records.GroupDeleting)
	f.group("north", "")
	f.expect("north")
}

func TestGroupsAreLimitedByASetting(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	_, err := f.Limits.SetOrgLimits(t.Context(), root, org, map[string]any{"org.groups": 1})
	require.OK(t, err)
	f.group("north", inNorth)
	_, err = f.Devices.CreateGroup(t.Context(), root, records.Group{Org: org, ID: "south"})
	if errs.CodeOf(err) != errs.Exhausted || !strings.Contains(err.Error(), "org.groups") {
		t.Fatalf("a group beyond the limit: %v", err)
	}
	_, err = f.Limits.SetOrgLimits(t.Context(), root, org, map[string]any{"org.groups": 2})
	require.OK(t, err)
	f.group("south", "")
	used, err := f.Devices.GroupsUsed(t.Context(), org)
	if err != nil || used != 2 {
		t.Errorf("%d groups are counted, want 2: %v", used, err)
	}
}
