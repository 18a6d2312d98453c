package twin

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A made is a type of things that makeThings has made.
type made struct{ schema, logical string }

// makeThings makes a type of things with the parts "one" and "two", which are seen as ref,
// and a logical interface that has a number of each and counts what changes.
func (w *world) makeThings(id, ref, number string) (x made) {
	w.t.Helper()
	ctx := w.t.Context()
	create := func(k Kind, i Item) string {
		w.t.Helper()
		i.Name = id + " " + k.String()
		i, err := w.Create(ctx, root, ours, k, i)
		must(w.t, err)
		return i.ID
	}
	x.schema = create(Schema, Item{Content: fmt.Sprintf(`{"type":"object","properties":{"one":{"type":"object","$logicalInterfaceRef":%q},"two":{"type":"object","$logicalInterfaceRef":%[1]q}}}`, ref)})
	_, err := w.CreateThingType(ctx, root, ours, id, ThingType{Name: id, Schema: x.schema, Metadata: json.RawMessage(`{"add":100,"of":"type"}`)})
	must(w.t, err)
	x.logical = create(Logical, Item{Schema: create(Schema, Item{Content: `{"type":"object","properties":{"one":{"type":"number","default":0},"two":{"type":"number","default":0},"changes":{"type":"number","default":0}},
		"required":["one","two","changes"]}`})})
	_, err = w.AddLogical(ctx, root, ours, OfThings(id), x.logical)
	must(w.t, err)
	_, err = w.PutMapping(ctx, root, ours, OfThings(id), Mapping{Logical: x.logical, Notify: OnChange, Events: map[string]map[string]string{
		"one": {"one": "$event." + number + " + $instance.metadata.add", "changes": "$state.changes + 1"}, "two": {"two": "$event." + number, "changes": "$state.changes + 1"}}}, false)
	must(w.t, err)
	must(w.t, w.Activate(ctx, root, ours, Target{Type: OfThings(id)}))
	return x
}

// thingBecomes waits until the state of a thing is want.
func (w *world) thingBecomes(typ, id, logical, want string) {
	w.t.Helper()
	got := ""
	for range 500 {
		s, err := w.State(w.t.Context(), root, ours, OfThings(typ), id, logical)
		must(w.t, err)
		b, err := json.Marshal(s.Values)
		must(w.t, err)
		if got = string(b); got == want {
			return
		}
		w.settle()
	}
	w.t.Fatalf("the state of %s is %s, want %s", id, got, want)
}

// The state of a thing follows those of its parts, each change once, and things can be
// parts themselves.
func TestThings(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"temperature": "$event.t"})
	w.activate(ours)
	room := w.makeThings("room", "thermo", "temperature")
	floor := w.makeThings("floor", room.logical, "one")
	_, err := w.CreateThing(ctx, root, ours, Thing{Type: "room", ID: "r1", Metadata: json.RawMessage(`{"add":10}`), Parts: map[string]Part{"one": {"device", "t", "d"}, "two": {"device", "t", "e"}}})
	must(t, err)
	_, err = w.CreateThing(ctx, root, ours, Thing{Type: "floor", ID: "f1", Parts: map[string]Part{"one": {"thing", "room", "r1"}}})
	must(t, err)
	w.thingBecomes("room", "r1", room.logical, `{"changes":0,"one":0,"two":0}`)
	w.send(ours, "d", "e", `{"t":20}`, 1)
	w.send(ours, "d", "e", `{"t":20}`, 1) // no change
	w.send(ours, "e", "e", `{"t":5}`, 0)
	w.thingBecomes("room", "r1", room.logical, `{"changes":2,"one":30,"two":5}`)
	w.thingBecomes("floor", "f1", floor.logical, `{"changes":2,"one":130,"two":0}`)
	want := []string{
		"iot-2/thing/type/floor/id/f1/intf/" + floor.logical + "/evt/state", "iot-2/thing/type/room/id/r1/intf/" + room.logical + "/evt/state",
	}
	var told []string
	for len(told) < 4 {
		for _, s := range w.heard() {
			told = append(told, strings.Fields(s)[1])
		}
		w.settle()
	}
	slices.Sort(told)
	if got := slices.Compact(told); !slices.Equal(got, want) {
		t.Errorf("told on %q, want %q", got, want)
	}
	for n := range 3 { // also what waits while nobody works it off
		w.fail(errDisk)
		w.send(ours, "d", "e", fmt.Sprintf(`{"t":%d}`, n), 1)
		w.close()
		w.fail(nil)
		w.open()
		w.thingBecomes("room", "r1", room.logical, fmt.Sprintf(`{"changes":%d,"one":%d,"two":5}`, 3+n, 10+n))
	}
	s, err := w.Reset(ctx, root, ours, OfThings("room"), "r1", room.logical)
	if err != nil || s.Values["changes"] != 0.0 {
		t.Errorf("after it was reset: %+v, %v", s, err)
	}
	must(t, w.Devices.DeleteDevice(ctx, root, ours, "t", "e"))
	if r, err := w.Thing(ctx, root, ours, "room", "r1"); err != nil || len(r.Parts) != 1 || r.Parts["one"].ID != "d" {
		t.Errorf("after a part was deleted: %+v, %v", r, err)
	}
	must(t, w.Deactivate(ctx, root, ours, Target{Logical: room.logical}))
	if _, err := w.State(ctx, root, ours, OfThings("room"), "r1", room.logical); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("after it was deactivated: %v", err)
	}
	w.send(ours, "d", "e", `{"t":99}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":0,"last":[],"temperature":99}`)
	must(t, w.Registry.Orgs.DeleteOrg(ctx, root, ours)) // with its things
}

// What a thing cannot be made of is refused, and leaves nothing behind.
func TestWhatThingsCannotBe(t *testing.T) {
	w, ctx := start(t), t.Context()
	w.configure(ours, Never, map[string]string{"temperature": "$event.t"})
	w.activate(ours)
	room := w.makeThings("room", "thermo", "temperature")
	device, inner := Part{"device", "t", "d"}, func(id string) Part { return Part{"thing", "room", id} }
	create := func(id string, parts map[string]Part) error {
		_, err := w.CreateThing(ctx, root, ours, Thing{Type: "room", ID: id, Parts: parts})
		return err
	}
	for name, c := range map[string]struct {
		thing Thing
		want  errs.Code
	}{
		"no id":                  {Thing{Type: "room"}, errs.Invalid},
		"no type":                {Thing{Type: "none", ID: "x"}, errs.NotFound},
		"metadata":               {Thing{Type: "room", ID: "x", Metadata: json.RawMessage(`[]`)}, errs.Invalid},
		"a part it has not":      {Thing{Type: "room", ID: "x", Parts: map[string]Part{"three": device}}, errs.Invalid},
		"a part there is not":    {Thing{Type: "room", ID: "x", Parts: map[string]Part{"one": {"device", "t", "none"}}}, errs.Invalid},
		"a part of another kind": {Thing{Type: "room", ID: "x", Parts: map[string]Part{"one": {"app", "t", "d"}}}, errs.Invalid},
		"a part of itself":       {Thing{Type: "room", ID: "x", Parts: map[string]Part{"one": inner("x")}}, errs.Invalid},
	} {
		if _, err := w.CreateThing(ctx, root, ours, c.thing); errs.CodeOf(err) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
	if all, n, err := w.Things(ctx, root, ours, "room", "", 10); err != nil || n != 0 || len(all) != 0 {
		t.Errorf("after refusals there are %v, %v", all, err)
	}
	for n, inside := range []string{"", "a0", "a1"} {
		parts := map[string]Part{}
		if inside != "" {
			parts["one"] = inner(inside)
		}
		must(t, create(fmt.Sprint("a", n), parts))
	}
	for name, err := range map[string]error{
		"the fourth in each other": create("a3", map[string]Part{"two": inner("a2")}),
		"can be nested": func() error {
			_, err := w.UpdateThing(ctx, root, ours, "room", "a0", func(t *Thing) { t.Parts["one"] = inner("a2") })
			return err
		}(),
		"the type with things": w.DeleteThingType(ctx, root, ours, "room"),
		"the schema of a type": w.Delete(ctx, root, ours, Schema, room.schema),
	} {
		if code := errs.CodeOf(err); code != errs.Invalid && code != errs.Conflict {
			t.Errorf("%s: %v", name, err)
		}
	}
	for n := range maxWholes + 1 {
		if err := create(fmt.Sprint("b", n), map[string]Part{"one": device}); (n < maxWholes) != (err == nil) {
			t.Errorf("thing %d with the same device: %v", n, err)
		}
	}
	all, n, err := w.Things(ctx, root, ours, "room", "a1", 2)
	if err != nil || n != 3+maxWholes || len(all) != 2 || all[0].ID != "a2" || all[0].Parts["one"] != inner("a1") {
		t.Errorf("a page: %d, %+v, %v", n, all, err)
	}
	must(t, w.Deactivate(ctx, root, ours, Target{Type: OfThings("room")}))
	if err := create("later", nil); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("a thing of a type that is not active: %v", err)
	}
	for _, x := range all {
		must(t, w.DeleteThing(ctx, root, ours, "room", x.ID))
	}
}

func TestWhoMaySeeThings(t *testing.T) {
	w, ctx := start(t), t.Context()
	w.configure(ours, Never, map[string]string{"temperature": "$event.t"})
	w.activate(ours)
	room := w.makeThings("room", "thermo", "temperature")
	_, err := w.CreateThing(ctx, root, ours, Thing{Type: "room", ID: "r"})
	must(t, err)
	_, err = w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "some"})
	must(t, err)
	key := func(a records.Application) iam.Actor {
		a, _, err := w.Registry.Applications.CreateApplication(ctx, root, a)
		must(t, err)
		return iam.Actor{Principal: a.Principal()}
	}
	for name, c := range map[string]struct {
		who               iam.Actor
		see, change, read errs.Code
	}{
		"an owner":                  {key(records.Application{Org: ours, Role: rbac.Owner}), 0, 0, 0},
		"who has some devices only": {key(records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"some"}}), errs.Denied, errs.Denied, errs.Denied},
		"another organisation":      {key(records.Application{Org: theirs, Role: rbac.Owner}), errs.NotFound, errs.NotFound, errs.NotFound},
	} {
		_, see := w.Thing(ctx, c.who, ours, "room", "r")
		_, change := w.UpdateThing(ctx, c.who, ours, "room", "r", func(*Thing) {})
		_, read := w.State(ctx, c.who, ours, OfThings("room"), "r", room.logical)
		if errs.CodeOf(see) != c.see || errs.CodeOf(change) != c.change || errs.CodeOf(read) != c.read {
			t.Errorf("%s: sees %v, changes %v, reads %v", name, see, change, read)
		}
	}
}
