package bulk

import (
	"context"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	iamdevices "github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A world has two organisations: ours has the devices t:d000 and so on, theirs the first.
type world struct {
	*Service
	record   *audit.Log
	Registry *registry.Registry
}

func newWorld(t testing.TB, devices int) *world {
	t.Helper()
	ctx := t.Context()
	base := registrytest.New(t)
	db, log := base.DB, base.Log
	r := base.Registry
	e := base.OpenEngine(t)
	for org, n := range map[auth.OrgID]int{ours: devices, theirs: 1} {
		_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
		_, err = r.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "t"})
		must(t, err)
		all := make([]iamdevices.NewDevice, n)
		for i := range all {
			all[i].Device = records.Device{Type: "t", ID: fmt.Sprintf("d%03d", i)}
		}
		made, err := r.Devices.CreateDevices(ctx, root, org, all)
		must(t, err)
		for _, d := range made {
			must(t, d.Err)
		}
	}
	w := &world{New(Config{DB: db, Access: r.Access, Devices: r.Devices, Locks: r.Locks, Log: log, Atomically: r.Atomically,
		Manage:   mgmt.New(mgmt.Config{DB: db, Devices: r.Devices, Engine: e, Log: log}),
		Presence: presence.New(presence.Config{DB: db, DeviceRegistry: r.Devices, Log: log, Carried: func() iter.Seq2[auth.OrgID, int64] { return func(func(auth.OrgID, int64) bool) {} }})}), base.Audit, r}
	w.Inventory = inventory.New(inventory.Config{DB: db, Devices: r.Devices, Presence: w.Presence, Refusals: r.RefusalLog, Log: log,
		Alarms: func(context.Context, auth.OrgID) (nameset.Set, error) { return nameset.Set{}, nil }})
	return w
}

// disabled returns how many devices of an organisation are.
func (w *world) disabled(t *testing.T, org auth.OrgID) int64 {
	t.Helper()
	yes := true
	n, err := w.Devices.CountDevices(t.Context(), root, org, iamdevices.DeviceFilter{Disabled: &yes})
	must(t, err)
	return n
}

func names(ids ...string) (all []records.DeviceName) {
	for _, id := range ids {
		all = append(all, records.DeviceName{Type: "t", ID: id})
	}
	return all
}

// A job does what it says with each device that its filter finds, and tells with which it
// could not.
func TestJob(t *testing.T) {
	w, ctx := newWorld(t, 250), t.Context()
	j, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Disable}, Filter: Filter{Prefix: "d"}})
	must(t, err)
	if j.Total != 250 || j.State != Running {
		t.Errorf("begun: %+v", j)
	}
	must(t, w.work(ctx))
	got, failures, err := w.Job(ctx, root, ours, j.ID)
	must(t, err)
	if got.State != Done || got.Done != 250 || got.Failed != 0 || len(failures) != 0 || got.Ended.IsZero() || w.disabled(t, ours) != 250 {
		t.Errorf("done: %+v, %v; %d are disabled", got, failures, w.disabled(t, ours))
	}
	if w.disabled(t, theirs) != 0 {
		t.Error("a device of another organisation is disabled")
	}
	records, _, err := w.record.Search(ctx, audit.Scope{Org: ours}, audit.Filter{RequestID: j.ID, Action: "device.disable"}, audit.Page{Limit: 1000})
	if err != nil || len(records) != 250 {
		t.Errorf("%d records of it, %v", len(records), err)
	}

	j, err = w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Delete}, Devices: names("d007", "none", "d003", "d007")})
	must(t, err)
	must(t, w.work(ctx))
	got, failures, err = w.Job(ctx, root, ours, j.ID)
	must(t, err)
	if got.Total != 3 || got.Done != 2 || got.Failed != 1 || len(failures) != 1 || failures[0].Device.ID != "none" || !strings.Contains(failures[0].Message, "not found") {
		t.Errorf("with names: %+v, %+v", got, failures)
	}
	all, err := w.Jobs(ctx, root, ours, "", 10)
	if err != nil || len(all) != 2 || all[0].ID != j.ID {
		t.Errorf("jobs: %+v, %v", all, err)
	}
	if all, err := w.Jobs(ctx, root, ours, j.ID, 10); err != nil || len(all) != 1 {
		t.Errorf("the next page: %+v, %v", all, err)
	}
	if all, err := w.Jobs(ctx, root, theirs, "", 10); err != nil || len(all) != 0 {
		t.Errorf("others see %+v, %v", all, err)
	}
	if _, _, err := w.Job(ctx, root, theirs, j.ID); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("others see the job: %v", err)
	}
}

// Each action does what it is called.
func TestActions(t *testing.T) {
	w, ctx := newWorld(t, 3), t.Context()
	_, err := w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "g"})
	must(t, err)
	do := func(a Action) (Job, []Failure) {
		t.Helper()
		j, err := w.Begin(ctx, root, ours, NewJob{Action: a, Devices: names("d000", "d001")})
		must(t, err)
		must(t, w.work(ctx))
		j, failures, err := w.Job(ctx, root, ours, j.ID)
		must(t, err)
		return j, failures
	}
	do(Action{Do: Disable})
	if n := w.disabled(t, ours); n != 2 {
		t.Errorf("%d are disabled", n)
	}
	do(Action{Do: Enable})
	if n := w.disabled(t, ours); n != 0 {
		t.Errorf("%d are disabled still", n)
	}
	do(Action{Do: Group, Group: "g"})
	if in, err := w.Devices.GroupDevices(ctx, root, ours, "g"); err != nil || !slices.Equal(in, names("d000", "d001")) {
		t.Errorf("in the group: %v, %v", in, err)
	}
	do(Action{Do: Lock, Reason: "stolen", Until: time.Now().Add(time.Hour)})
	if locks, err := w.Locks.Locks(ctx, root, ours); err != nil || len(locks) != 2 || locks[0].Reason != "stolen" || locks[0].Expires.IsZero() {
		t.Errorf("locks: %+v, %v", locks, err)
	}
	if j, failures := do(Action{Do: Restart}); j.Failed != 2 || len(failures) != 2 || !strings.Contains(failures[0].Message, "managed") {
		t.Errorf("devices that are not managed: %+v, %v", j, failures)
	}
}

// A job goes on from where it was, and one that is cancelled does not.
func TestJobGoesOn(t *testing.T) {
	w, ctx := newWorld(t, 250), t.Context()
	j, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Disable}})
	must(t, err)
	step := func() Job {
		t.Helper()
		now, _, err := w.Job(ctx, root, ours, j.ID)
		must(t, err)
		must(t, w.some(ctx, now))
		now, _, err = w.Job(ctx, root, ours, j.ID)
		must(t, err)
		return now
	}
	if now := step(); now.Done != 100 || now.State != Running {
		t.Errorf("after one step: %+v", now)
	}
	before, _, err := w.Job(ctx, root, ours, j.ID)
	must(t, err)
	must(t, w.Cancel(ctx, root, ours, j.ID))
	must(t, w.some(ctx, before)) // it was at work when somebody cancelled
	now, _, err := w.Job(ctx, root, ours, j.ID)
	must(t, err)
	must(t, w.work(ctx))
	if now.State != Cancelled || now.Done != 200 || w.disabled(t, ours) != 200 {
		t.Errorf("after it was cancelled: %+v, and %d are disabled", now, w.disabled(t, ours))
	}
	must(t, w.Cancel(ctx, root, ours, j.ID)) // again
	if err := w.Cancel(ctx, root, theirs, j.ID); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("others cancel it: %v", err)
	}
}

// A job does what whoever began it may do now, and no more.
func TestJobOfSomebody(t *testing.T) {
	w, ctx := newWorld(t, 150), t.Context()
	key := func(role string) iam.Actor {
		app, _, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: ours, Role: role})
		must(t, err)
		return iam.Actor{Principal: app.Principal()}
	}
	reader, owner := key("PD_READER_USER"), key("owner")
	n := NewJob{Action: Action{Do: Disable}}
	if _, err := w.Begin(ctx, reader, ours, n); errs.CodeOf(err) != errs.Denied {
		t.Errorf("a reader begins a job: %v", err)
	}
	if _, err := w.Begin(ctx, owner, theirs, n); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("a stranger begins a job: %v", err)
	}
	scoped := owner
	scoped.Scoped = true
	if _, err := w.Begin(ctx, scoped, ours, n); errs.CodeOf(err) != errs.Denied {
		t.Errorf("what works in somebody's name begins a job: %v", err)
	}
	j, err := w.Begin(ctx, owner, ours, n)
	must(t, err)
	must(t, w.some(ctx, read(t, w, j)))
	must(t, w.Registry.Applications.SetApplicationDisabled(ctx, root, ours, owner.Principal.ID, true))
	must(t, w.work(ctx))
	if now := read(t, w, j); now.State != Stopped || now.Problem == "" || now.Done != 100 || w.disabled(t, ours) != 100 {
		t.Errorf("after its maker was disabled: %+v, and %d are disabled", now, w.disabled(t, ours))
	}
}

// Who reaches some devices only does things with those, and sees no jobs of others.
func TestJobWithinAGroup(t *testing.T) {
	w, ctx := newWorld(t, 5), t.Context()
	_, err := w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "g"})
	must(t, err)
	must(t, w.Devices.ChangeGroupDevices(ctx, root, ours, "g", names("d001", "d002"), nil))
	app, _, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: ours, Role: "owner", Limited: true, Groups: []string{"g"}})
	must(t, err)
	limited := iam.Actor{Principal: app.Principal()}
	others, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Enable}, Devices: names("d004")})
	must(t, err)
	all, err := w.Begin(ctx, limited, ours, NewJob{Action: Action{Do: Disable}})
	must(t, err)
	named, err := w.Begin(ctx, limited, ours, NewJob{Action: Action{Do: Disable}, Devices: names("d001", "d003")})
	must(t, err)
	must(t, w.work(ctx))
	if n := w.disabled(t, ours); n != 2 {
		t.Errorf("%d devices are disabled: %+v", n, read(t, w, all))
	}
	if now := read(t, w, named); now.Done != 1 || now.Failed != 1 {
		t.Errorf("with a device of others: %+v", now)
	}
	if seen, err := w.Jobs(ctx, limited, ours, "", 10); err != nil || len(seen) != 2 {
		t.Errorf("sees %+v, %v", seen, err)
	}
	if err := w.Cancel(ctx, limited, ours, others.ID); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("cancels the job of others: %v", err)
	}
}

func read(t *testing.T, w *world, j Job) Job {
	t.Helper()
	now, _, err := w.Job(t.Context(), root, j.Org, j.ID)
	must(t, err)
	return now
}

func TestWrongJobs(t *testing.T) {
	w := newWorld(t, 1)
	for name, n := range map[string]NewJob{
		"no action":       {},
		"unknown":         {Action: Action{Do: "eat"}},
		"lock, no reason": {Action: Action{Do: Lock}},
		"group, which":    {Action: Action{Do: Group}},
		"a name":          {Action: Action{Do: Disable}, Devices: []records.DeviceName{{Type: "t", ID: "a b"}}},
		"a filter":        {Action: Action{Do: Disable}, Filter: Filter{State: "odd"}},
		"too many devices": {Action: Action{Do: Disable}, Devices: func() (all []records.DeviceName) {
			for i := range MaxNamed + 1 {
				all = append(all, records.DeviceName{Type: "t", ID: fmt.Sprint(i)})
			}
			return all
		}()},
	} {
		if _, err := w.Begin(t.Context(), root, ours, n); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	for i := range maxRunning + 1 {
		_, err := w.Begin(t.Context(), root, ours, NewJob{Action: Action{Do: Enable}})
		if i < maxRunning {
			must(t, err)
		} else if errs.CodeOf(err) != errs.Exhausted {
			t.Errorf("one too many: %v", err)
		}
	}
}

func TestJobForTooManyLocksIsRefusedInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	w := newWorld(t, records.MaxLocks+1)
	_, err := w.Begin(t.Context(), root, ours, NewJob{Action: Action{Do: Lock, Reason: "stolen"}, Filter: Filter{Type: "t"}})
	if err == nil || !strings.Contains(errs.Message(err), "disable the devices instead") {
		t.Errorf("got %v", err)
	}
}
