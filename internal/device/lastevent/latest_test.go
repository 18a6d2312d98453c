package lastevent

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A world is a Service on a real engine, with two organisations that have the device
// "t:d" each.
type world struct {
	*Service
	now      time.Time
	broken   error
	Registry *registry.Registry
}

// breakable is a database whose changes can be told to fail.
type breakable struct {
	store.DB
	w *world
}

func (b breakable) Update(ctx context.Context, fn func(*store.Tx) error) error {
	if b.w.broken != nil {
		return b.w.broken
	}
	return b.DB.Update(ctx, fn)
}

func start(t *testing.T) *world {
	t.Helper()
	ctx := context.Background()
	base := registrytest.New(t)
	r := base.Registry
	e, err := partition.OpenLocal(ctx, base.EngineOptions())
	must(t, err)
	t.Cleanup(func() { must(t, e.Close()) })
	for _, org := range []auth.OrgID{ours, theirs} {
		_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
		_, err = r.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "t"})
		must(t, err)
		_, _, err = r.Devices.CreateDevice(ctx, root, records.Device{Org: org, Type: "t", ID: "d"})
		must(t, err)
	}
	w := &world{Registry: r, now: time.Now()}
	w.Service = New(Config{DB: breakable{base.DB, w}, Devices: r.Devices, Engine: e, Ring: base.Ring, Log: base.Log, Now: func() time.Time { return w.now }})
	return w
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// send publishes an event of "t:d" and writes what has arrived.
func (w *world) send(t *testing.T, org auth.OrgID, event, payload string) {
	t.Helper()
	n, err := topic.ParseName("iot-2/type/t/id/d/evt/" + event + "/fmt/json")
	must(t, err)
	done := make(chan error, 1)
	w.Engine.Publish(t.Context(), &engine.Message{Org: org, Topic: n, Payload: []byte(payload)}, func(err error) { done <- err })
	must(t, <-done)
	w.now = w.now.Add(time.Second)
}

func (w *world) events(t *testing.T, org auth.OrgID) string {
	t.Helper()
	all, err := w.Events(t.Context(), root, org, "t", "d", "")
	must(t, err)
	s := ""
	for _, e := range all {
		s += fmt.Sprintf("%s=%s ", e.Name, e.Payload)
	}
	return s
}

func TestLatestEvents(t *testing.T) {
	w, ctx := start(t), context.Background()
	if _, err := w.Events(ctx, root, ours, "t", "d", ""); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("without having asked for it: %v", err)
	}
	must(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 2}))
	must(t, w.follow(ctx))
	w.send(t, ours, "a", "secret 1")
	w.send(t, ours, "a", "secret 2")
	w.send(t, theirs, "a", "not asked for")
	w.broken = errors.New("the disk is full")
	if w.Write(ctx) == nil {
		t.Error("what could not be written is said to be")
	}
	w.broken = nil
	must(t, w.Write(ctx))
	if got := w.events(t, ours); got != "a=secret 2 " {
		t.Errorf("events: %s", got)
	}
	var sealed []byte
	must(t, w.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT payload FROM latest_event WHERE org = 'ours00'`).Scan(&sealed)
	}))
	if len(sealed) == 0 || bytes.Contains(sealed, []byte("secret")) {
		t.Errorf("the payload is stored as %q", sealed)
	}
	for _, name := range []string{"b", "c", "d", "e", "f"} {
		w.send(t, ours, name, "1")
		must(t, w.Write(ctx))
	}
	if got := w.events(t, ours); got != "b=1 c=1 d=1 e=1 f=1 " {
		t.Errorf("of six names: %s", got)
	}
	if _, err := w.Events(ctx, root, ours, "t", "d", "a"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("of a name that was dropped: %v", err)
	}
	w.now = w.now.AddDate(0, 0, 2)
	if got := w.events(t, ours); got != "" {
		t.Errorf("when they are too old: %s", got)
	}
	must(t, w.tidy(ctx))
	must(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: MaxDays}))
	if got := w.events(t, ours); got != "" {
		t.Errorf("after tidying: %s", got)
	}
	w.send(t, ours, "a", "1")
	must(t, w.Write(ctx))
	must(t, w.Choose(ctx, root, ours, Choice{Days: 1}))
	must(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	if got := w.events(t, ours); got != "" {
		t.Errorf("after it was turned off and on: %s", got)
	}
}

// No device keeps the events of others from being written, or fills the memory, with
// names.
func TestNames(t *testing.T) {
	w, ctx := start(t), context.Background()
	must(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	must(t, w.follow(ctx))
	long := ""
	for len(long) < 5000 {
		long += rand.Text()
	}
	w.send(t, ours, long, "1")
	w.send(t, ours, "a", "1")
	must(t, w.Write(ctx))
	if got := w.events(t, ours); got != "a=1 " {
		t.Errorf("events: %.100s", got)
	}
	f := newFeed(nil, time.Now)
	f.topics.Store(mapping.Watson)
	for i := range 200_000 {
		n, err := topic.ParseName(fmt.Sprintf("iot-2/type/t/id/%d/evt/%d/fmt/json", i/10, i))
		must(t, err)
		f.deliver(&engine.Message{Org: ours, Topic: n})
	}
	waiting := 0
	for _, events := range f.waiting.events {
		waiting += len(events)
	}
	if waiting*overhead > maxWaiting || f.skipped == 0 {
		t.Errorf("%d events without a payload wait, and %d are skipped", waiting, f.skipped)
	}
	size := f.waiting.size
	all, _ := f.take()
	f.finish(slices.Collect(maps.Keys(all)))
	if f.waiting.size != size {
		t.Errorf("%d of %d bytes are back", f.waiting.size, size)
	}
}

// A session that is lost is replaced, and one that nobody wants any more is closed.
func TestFollow(t *testing.T) {
	w, ctx := start(t), context.Background()
	must(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	must(t, w.follow(ctx))
	must(t, w.Engine.Drop(ctx, auth.Principal{Org: ours}))
	must(t, w.follow(ctx))
	w.send(t, ours, "a", "1")
	must(t, w.Write(ctx))
	if got := w.events(t, ours); got != "a=1 " {
		t.Errorf("after the session was dropped: %s", got)
	}
	must(t, w.Choose(ctx, root, ours, Choice{Days: 1}))
	must(t, w.follow(ctx))
	if st, err := w.Engine.Stats(ctx, auth.Principal{Org: ours}); err != nil || st != (engine.Stats{}) {
		t.Errorf("there is still %+v, %v", st, err)
	}
}

func TestWhoReadsEvents(t *testing.T) {
	w, ctx := start(t), context.Background()
	must(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	_, err := w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "empty"})
	must(t, err)
	key := func(org auth.OrgID, role string, groups ...string) iam.Actor {
		a, _, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: org, Role: role, Limited: groups != nil, Groups: groups})
		must(t, err)
		return iam.Actor{Principal: a.Principal()}
	}
	for name, x := range map[string]struct {
		who          iam.Actor
		read, choose errs.Code
	}{
		"an owner":                {key(ours, rbac.Owner), 0, 0},
		"who receives events":     {key(ours, "PD_VISUALIZATION_APP"), 0, errs.Denied},
		"who does not":            {key(ours, "PD_READER_USER"), errs.Denied, errs.Denied},
		"with other devices only": {key(ours, rbac.Owner, "empty"), errs.NotFound, errs.Denied},
		"another organisation":    {key(theirs, rbac.Owner), errs.NotFound, errs.NotFound},
	} {
		if _, err := w.Events(ctx, x.who, ours, "t", "d", ""); errs.CodeOf(err) != x.read {
			t.Errorf("%s reads: %v", name, err)
		}
		if err := w.Choose(ctx, x.who, ours, Choice{Kept: true, Days: 1}); errs.CodeOf(err) != x.choose {
			t.Errorf("%s chooses: %v", name, err)
		}
	}
	if err := w.Choose(ctx, root, ours, Choice{Kept: true, Days: 46}); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("for 46 days: %v", err)
	}
}
