package presence

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const (
	ours   auth.OrgID = "ours00"
	theirs auth.OrgID = "theirs"
)

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A world is the presence of two organisations with a device each, "t:d".
type world struct {
	*Service
	now      time.Time
	carried  map[auth.OrgID]int64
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
	for _, org := range []auth.OrgID{ours, theirs} {
		_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: org})
		must(t, err)
		_, err = r.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "t"})
		must(t, err)
		_, _, err = r.Devices.CreateDevice(ctx, root, records.Device{Org: org, Type: "t", ID: "d"})
		must(t, err)
	}
	w := &world{Registry: r, now: time.Date(2026, 5, 6, 7, 8, 9, 0, time.UTC), carried: map[auth.OrgID]int64{}}
	w.Service = New(Config{DB: breakable{base.DB, w}, DeviceRegistry: r.Devices, Log: base.Log, Now: func() time.Time { return w.now },
		Carried: func() iter.Seq2[auth.OrgID, int64] { return maps.All(w.carried) }})
	return w
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func device(org auth.OrgID, connected bool) Event {
	e := Event{Who: auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}, Client: "d:" + string(org) + ":t:d", Connected: connected, Protocol: "3.1.1", Address: "192.0.2.1"}
	if !connected {
		e.Cause, e.Reason = ByNetwork, "Keep Alive timeout\n2026-05-06T07:08:09.000Z forged"
	}
	return e
}

func messages(x State) (all []string) {
	for _, l := range x.Log {
		all = append(all, l.Message)
	}
	return all
}

func TestStates(t *testing.T) {
	w, ctx := start(t), context.Background()
	const client = "d:ours00:t:d"
	if _, err := w.State(ctx, root, ours, client); errs.CodeOf(err) != errs.NotFound {
		t.Fatalf("before it connected: %v", err)
	}
	w.Note(device(ours, true))
	w.Note(device(theirs, true))
	w.broken = errors.New("the disk is full")
	if w.Write(ctx) == nil {
		t.Error("what could not be written is said to be")
	}
	w.broken = nil
	must(t, w.Write(ctx))
	connected := w.now
	w.now = w.now.Add(time.Minute)
	w.Note(device(ours, false))
	must(t, w.Write(ctx))
	x, err := w.State(ctx, root, ours, client)
	must(t, err)
	if x.Connected || !x.Since.Equal(connected) || !x.Until.Equal(w.now) || x.Cause != ByNetwork || x.Protocol != "3.1.1" || len(x.Log) != 2 ||
		!strings.HasPrefix(x.Log[0].Message, "Disconnected by the network: Keep Alive") || x.Log[1].Message != "Connected from 192.0.2.1 with MQTT 3.1.1" || !x.Log[1].At.Equal(connected) {
		t.Errorf("state: %+v", x)
	}
	for range 100 {
		w.Note(device(ours, true))
		must(t, w.Write(ctx))
	}
	x, err = w.State(ctx, root, ours, client)
	if must(t, err); len(x.Log) < 10 || len(x.Log) > 100 || slices.Contains(messages(x), "") {
		t.Errorf("log: %q", messages(x))
	}

	// The next device of that name has no past.
	must(t, w.Registry.Devices.DeleteDevice(ctx, root, ours, "t", "d"))
	_, _, err = w.Registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "t", ID: "d"})
	must(t, err)
	if _, err := w.State(ctx, root, ours, client); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("the new device: %v", err)
	}
	w.now = time.Now().UTC().Add(time.Minute).Truncate(time.Second) // after the registry has created it
	w.Note(device(ours, false))
	must(t, w.Write(ctx))
	if x, err = w.State(ctx, root, ours, client); err != nil || len(x.Log) != 1 || !x.Since.IsZero() {
		t.Errorf("the new device: %+v, %v", x, err)
	}

	// When the server starts nobody is connected.
	w.now = w.now.Add(time.Minute)
	must(t, w.nobody(ctx))
	if x, err = w.State(ctx, root, theirs, "d:theirs:t:d"); err != nil || x.Connected || x.Cause != ByServer || !x.Until.Equal(w.now) {
		t.Errorf("after a restart: %+v, %v", x, err)
	}
}

func TestWhoSeesStates(t *testing.T) {
	w, ctx := start(t), context.Background()
	_, _, err := w.Registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "t", ID: "e"})
	must(t, err)
	other := device(ours, true)
	other.Who.ID, other.Client = "t:e", "d:ours00:t:e"
	app := Event{Who: auth.Principal{Org: ours, Kind: auth.Application, ID: "a-ours00-0123456789"}, Client: "a:ours00:app", Connected: true}
	gone := Event{Who: auth.Principal{Org: "nobody", Kind: auth.Application, ID: "x"}, Client: "a:nobody:app", Connected: true}
	user := Event{Who: auth.Principal{Org: ours, Kind: auth.User, ID: "ann"}, Client: "ann", Connected: true}
	for _, e := range []Event{device(ours, true), other, app, device(theirs, true), gone, user} {
		w.Note(e)
	}
	must(t, w.Write(ctx))
	must(t, w.Write(ctx))
	_, err = w.Registry.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"})
	must(t, err)
	must(t, w.Registry.Devices.ChangeGroupDevices(ctx, root, ours, "hall", []records.DeviceName{{Type: "t", ID: "d"}}, nil))
	key := func(org auth.OrgID, role string, groups ...string) iam.Actor {
		a, _, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: org, Role: role, Limited: groups != nil, Groups: groups})
		must(t, err)
		return iam.Actor{Principal: a.Principal()}
	}
	for name, x := range map[string]struct {
		who  iam.Actor
		want string
		code errs.Code
	}{
		"everything":           {key(ours, rbac.Owner), "[a:ours00:app d:ours00:t:d d:ours00:t:e]", 0},
		"a group":              {key(ours, rbac.Owner, "hall"), "[d:ours00:t:d]", 0},
		"without the right":    {key(ours, "PD_DEVICE_APP"), "[]", errs.Denied},
		"another organisation": {key(theirs, rbac.Owner), "[]", errs.NotFound},
	} {
		got, after := []string{}, ""
		var err error
		for range 5 {
			var some []State
			if some, after, err = w.States(ctx, x.who, ours, Filter{}, after, 1); err != nil {
				break
			}
			for _, s := range some {
				got = append(got, s.Client)
			}
			if after != "" && !slices.Contains(got, after) {
				t.Errorf("%s: the next page begins after %q, whom they do not see", name, after)
			}
			if after == "" {
				break
			}
		}
		if fmt.Sprint(got) != x.want || errs.CodeOf(err) != x.code {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		if n, err := w.Count(ctx, x.who, ours, Filter{}); int(n) != len(got) || errs.CodeOf(err) != x.code {
			t.Errorf("%s: %d clients, %v", name, n, err)
		}
	}
	limited := key(ours, rbac.Owner, "hall")
	for client, code := range map[string]errs.Code{"d:ours00:t:d": 0, "d:ours00:t:e": errs.NotFound, "a:ours00:app": errs.NotFound} {
		if _, err := w.State(ctx, limited, ours, client); errs.CodeOf(err) != code {
			t.Errorf("%s: %v", client, err)
		}
	}
	no := false
	if some, _, err := w.States(ctx, root, ours, Filter{Connected: &no}, "", 10); err != nil || len(some) != 0 {
		t.Errorf("disconnected: %v, %v", some, err)
	}
	if some, _, err := w.States(ctx, root, ours, Filter{Type: "t", Device: "e", After: w.now.Add(-time.Second)}, "", 10); err != nil || len(some) != 1 {
		t.Errorf("one device: %v, %v", some, err)
	}
}

func TestUsage(t *testing.T) {
	w, ctx := start(t), context.Background()
	first := w.now
	w.carried[ours], w.carried["nobody"] = 1000, 5
	w.Note(device(ours, true))
	must(t, w.Write(ctx))
	must(t, w.writeCarried(ctx))
	must(t, w.writeCarried(ctx))
	must(t, w.countDevices(ctx))
	w.now = w.now.AddDate(0, 0, 1)
	w.Note(device(theirs, true)) // it was not there yesterday
	must(t, w.Write(ctx))
	must(t, w.countOn(ctx, dayOf(first)))
	must(t, w.countDevices(ctx))
	must(t, w.writeCarried(ctx))
	for org, want := range map[auth.OrgID]string{ours: "[0/0 2000/1 1000/1]", theirs: "[0/0 0/0 0/1]"} {
		days, err := w.Usage(ctx, root, org, first.AddDate(0, 0, -1), w.now)
		must(t, err)
		got := []string{}
		for _, d := range days {
			got = append(got, fmt.Sprintf("%d/%d", d.Bytes, d.Devices))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %v, want %s", org, got, want)
		}
	}
	for _, end := range []time.Time{first.AddDate(0, 0, -1), first.AddDate(2, 0, 0)} {
		if _, err := w.Usage(ctx, root, ours, first, end); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("until %v: %v", end, err)
		}
	}
}

// A device that is deleted while it is connected is not counted for ever.
func TestDeletedWhileConnected(t *testing.T) {
	w, ctx := start(t), context.Background()
	w.Note(device(ours, true))
	must(t, w.Write(ctx))
	must(t, w.Registry.Devices.DeleteDevice(ctx, root, ours, "t", "d"))
	w.Note(device(ours, false))
	must(t, w.Write(ctx))
	w.now = w.now.AddDate(0, 0, 1)
	must(t, w.countDevices(ctx))
	days, err := w.Usage(ctx, root, ours, w.now, w.now)
	if must(t, err); days[0].Devices != 0 {
		t.Errorf("%d devices the day after", days[0].Devices)
	}
}

// What the store does not take is not lost: who was connected before the start, and what
// was used.
func TestStoreFails(t *testing.T) {
	w, ctx := start(t), context.Background()
	w.Note(device(ours, true))
	must(t, w.Write(ctx))
	w.Note(device(theirs, true))
	w.carried[ours], w.broken = 1000, errors.New("the disk is full")
	if w.keep(ctx) == nil || w.writeCarried(ctx) == nil {
		t.Error("what could not be written is said to be")
	}
	w.broken = nil
	clear(w.carried)
	must(t, w.keep(ctx))
	must(t, w.keep(ctx))
	must(t, w.Close(ctx))
	for org, connected := range map[auth.OrgID]bool{ours: false, theirs: true} {
		if x, err := w.State(ctx, root, org, "d:"+string(org)+":t:d"); err != nil || x.Connected != connected {
			t.Errorf("%s: %+v, %v", org, x, err)
		}
	}
	if days, err := w.Usage(ctx, root, ours, w.now, w.now); err != nil || days[0].Bytes != 1000 {
		t.Errorf("usage: %+v, %v", days, err)
	}
}
