package twin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestItems(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"count": "1"})
	for name, c := range map[string]struct {
		kind Kind
		item Item
		want errs.Code
	}{
		"no name":                {Physical, Item{Name: " "}, errs.Invalid},
		"a name with a slash":    {Physical, Item{Name: "a/b"}, errs.Invalid},
		"a long name":            {Physical, Item{Name: strings.Repeat("x", maxName+1)}, errs.Invalid},
		"a name of other words":  {Physical, Item{Name: "Fühler 1 – nicht"}, errs.Invalid},
		"umlauts":                {Physical, Item{Name: "Fühler_1.a-b"}, 0},
		"no schema":              {EventType, Item{Name: "x"}, errs.Invalid},
		"another's schema":       {EventType, Item{Name: "x", Schema: x.event}, errs.Invalid},
		"an event twice":         {Physical, Item{Name: "x", Events: []Event{{"a", x.event}, {"a", x.event}}}, errs.Conflict},
		"an event with a slash":  {Physical, Item{Name: "x", Events: []Event{{"a/b", x.event}}}, errs.Invalid},
		"no event type":          {Physical, Item{Name: "x", Events: []Event{{"a", x.logical}}}, errs.Invalid},
		"an alias that is used":  {Logical, Item{Name: "x", Schema: x.stateSchema, Alias: "thermo"}, errs.Conflict},
		"an alias that is an id": {Logical, Item{Name: "x", Schema: x.stateSchema, Alias: x.logical}, errs.Conflict},
		"an alias for topics":    {Logical, Item{Name: "x", Schema: x.stateSchema, Alias: "a/b"}, errs.Invalid},
		"a condition":            {Rule, Item{Name: "x", Interface: x.logical, Condition: "$state.count >"}, errs.Invalid},
		"a condition on events":  {Rule, Item{Name: "x", Interface: x.logical, Condition: "$event.t > 1"}, errs.Invalid},
		"a rule of nothing":      {Rule, Item{Name: "x", Interface: x.physical, Condition: "true"}, errs.Invalid},
		"a strategy":             {Rule, Item{Name: "x", Interface: x.logical, Condition: "true", When: When{When: "never"}}, errs.Invalid},
		"never two in a minute":  {Rule, Item{Name: "x", Interface: x.logical, Condition: "true", When: When{When: XInY}}, errs.Invalid},
	} {
		if _, err := w.Create(ctx, root, ours, c.kind, c.item); errs.CodeOf(err) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
	rule, err := w.Create(ctx, root, ours, Rule, Item{Name: "r", Interface: x.logical, Condition: "true"})
	must(t, err)
	for _, c := range []struct {
		kind Kind
		id   string
	}{{Schema, x.eventSchema}, {Schema, x.stateSchema}, {EventType, x.event}, {Physical, x.physical}, {Logical, x.logical}} {
		if err := w.Delete(ctx, root, ours, c.kind, c.id); errs.CodeOf(err) != errs.Conflict {
			t.Errorf("a %v in use is deleted: %v", c.kind, err)
		}
	}
	i, err := w.Update(ctx, root, ours, Physical, x.physical, func(i *Item) error {
		i.ID, i.Name = "other", "renamed"
		i.Events = append(i.Events, Event{"f", x.event})
		return nil
	})
	if err != nil || i.ID != x.physical || i.Created.Equal(i.Updated) {
		t.Errorf("changed: %+v, %v", i, err)
	}
	must(t, w.RemoveLogical(ctx, root, ours, "t", x.logical))
	must(t, w.Delete(ctx, root, ours, Logical, x.logical))
	if _, err := w.Item(ctx, root, ours, Rule, rule.ID, false); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("the rule of an interface that is gone: %v", err)
	}
	records, _, err := w.audit.Search(ctx, audit.Scope{Org: ours}, audit.Filter{}, audit.Page{})
	must(t, err)
	changes := map[string]int{}
	for _, r := range records {
		changes[r.Action]++
	}
	for action, want := range map[string]int{"physical.create": 2, "physical.update": 1, "type.interfaces": 4, "logical.delete": 1, "rule.create": 1} {
		if changes[action] != want {
			t.Errorf("%d records of %s, want %d", changes[action], action, want)
		}
	}
}

// What is wrong with a configuration is said before it counts.
func TestProblems(t *testing.T) {
	for name, c := range map[string]struct {
		mappings map[string]string
		change   func(w *world, x setup)
		want     string
	}{
		"fine":                    {map[string]string{"temperature": "$event.t", "any": "$state.any.thing"}, nil, ""},
		"a property there is not": {map[string]string{"humidity": "1"}, nil, `"humidity"`},
		"the event has no such":   {map[string]string{"temperature": "$event.temp"}, nil, "$event.temp"},
		"the state has no such":   {map[string]string{"temperature": "$state.temp"}, nil, "$state.temp"},
		"no physical interface": {map[string]string{"temperature": "1"}, func(w *world, x setup) {
			_, err := w.SetPhysical(w.t.Context(), root, ours, "t", "")
			must(w.t, err)
		}, "no physical interface"},
		"an event it does not send": {map[string]string{"temperature": "1"}, func(w *world, x setup) {
			_, err := w.Update(w.t.Context(), root, ours, Physical, x.physical, func(i *Item) error { i.Events = nil; return nil })
			must(w.t, err)
		}, `event "e"`},
		"no mappings": {map[string]string{"temperature": "1"}, func(w *world, x setup) {
			must(w.t, w.DeleteMapping(w.t.Context(), root, ours, "t", x.logical))
		}, "no mappings"},
		"defaults that do not fit": {map[string]string{"temperature": "1"}, func(w *world, x setup) {
			_, err := w.Update(w.t.Context(), root, ours, Schema, x.stateSchema, func(i *Item) error {
				i.Content = strings.Replace(i.Content, `"default":0`, `"default":-300`, 1)
				return nil
			})
			must(w.t, err)
		}, "defaults"},
		"a rule": {map[string]string{"temperature": "1"}, func(w *world, x setup) {
			_, err := w.Create(w.t.Context(), root, ours, Rule, Item{Name: "hot", Interface: x.logical, Condition: "$state.heat > 1"})
			must(w.t, err)
		}, "$state.heat"},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t)
			x := w.configure(ours, Never, c.mappings)
			if c.change != nil {
				c.change(w, x)
			}
			for _, target := range []Target{{Type: "t"}, {Logical: x.logical}} {
				all, err := w.Validate(t.Context(), root, ours, target)
				must(t, err)
				if got := strings.Join(all, " "); !strings.Contains(got, c.want) || (c.want == "") != (len(all) == 0) {
					t.Errorf("%v: %s", target, got)
				}
				err = w.Activate(t.Context(), root, ours, target)
				if c.want == "" && err != nil || c.want != "" && errs.CodeOf(err) != errs.Invalid {
					t.Errorf("%v is activated: %v", target, err)
				}
			}
		})
	}
}

func TestWhoMay(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"count": "1"})
	w.activate(ours)
	_, err := w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "empty"})
	must(t, err)
	key := func(org auth.OrgID, role string, groups ...string) iam.Actor {
		a, _, err := w.Registry.Applications.CreateApplication(ctx, root, records.Application{Org: org, Role: role, Limited: groups != nil, Groups: groups})
		must(t, err)
		return iam.Actor{Principal: a.Principal()}
	}
	for name, c := range map[string]struct {
		who                 iam.Actor
		read, change, state errs.Code
	}{
		"an owner":                {key(ours, rbac.Owner), 0, 0, 0},
		"who looks at events":     {key(ours, "PD_VISUALIZATION_APP"), 0, errs.Denied, 0},
		"with other devices only": {key(ours, rbac.Owner, "empty"), 0, errs.Denied, errs.NotFound},
		"another organisation":    {key(theirs, rbac.Owner), errs.NotFound, errs.NotFound, errs.NotFound},
	} {
		if _, err := w.Items(ctx, c.who, ours, Schema, Query{Limit: 10}); errs.CodeOf(err) != c.read {
			t.Errorf("%s sees schemas: %v", name, err)
		}
		for what, do := range map[string]func() error{
			"create": func() error { _, err := w.Create(ctx, c.who, ours, Physical, Item{Name: "x"}); return err },
			"update": func() error {
				_, err := w.Update(ctx, c.who, ours, Physical, x.physical, func(*Item) error { return nil })
				return err
			},
			"interfaces": func() error { _, err := w.SetPhysical(ctx, c.who, ours, "t", x.physical); return err },
			"activate":   func() error { return w.Activate(ctx, c.who, ours, Target{Type: "t"}) },
		} {
			if err := do(); errs.CodeOf(err) != c.change {
				t.Errorf("%s: %s: %v", name, what, err)
			}
		}
		if _, err := w.State(ctx, c.who, ours, "t", "d", x.logical); errs.CodeOf(err) != c.state {
			t.Errorf("%s sees a state: %v", name, err)
		}
	}
}

func TestLimits(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"count": "1"})
	for n := range maxRules + 1 {
		_, err := w.Create(ctx, root, ours, Rule, Item{Name: fmt.Sprint("r", n), Interface: x.logical, Condition: "true"})
		if n < maxRules && err != nil || n == maxRules && errs.CodeOf(err) != errs.Exhausted {
			t.Errorf("rule %d: %v", n+1, err)
		}
	}
	long := map[string]string{}
	for n := range maxProperties {
		long[fmt.Sprint("p", n)] = strings.Repeat(" ", 1000) + "1"
	}
	if _, err := w.PutMapping(ctx, root, ours, "t", Mapping{Logical: x.logical, Events: map[string]map[string]string{"e": long}}, true); errs.CodeOf(err) != errs.Exhausted {
		t.Errorf("mappings of 100 KB: %v", err)
	}
	must(t, w.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `UPDATE twin_draft SET content = $1 WHERE id = $2`, strings.Repeat("x", maxSchemas-len(eventSchema)), x.stateSchema)
		return err
	}))
	if _, err := w.Create(ctx, root, ours, Schema, Item{Name: "s", Content: "{}"}); errs.CodeOf(err) != errs.Exhausted {
		t.Errorf("a schema beyond all bytes: %v", err)
	}
}

// What is active stays as it was while its draft changes.
func TestDraftAndActive(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	all, err := w.Differences(ctx, root, ours, Target{Type: "t"})
	must(t, err)
	if len(all) != 6 || all[0].Is != "changed" || all[1].Is != "added" {
		t.Errorf("before it is activated: %v", all)
	}
	w.activate(ours)
	w.send(ours, "d", "e", `{"t":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":1,"last":[],"temperature":0}`)
	_, err = w.Update(ctx, root, ours, Schema, x.stateSchema, func(i *Item) error {
		i.Content = strings.Replace(i.Content, `"count":{"type":"number","default":0}`, `"count":{"type":"string","default":"none"}`, 1)
		return nil
	})
	must(t, err)
	_, err = w.PutMapping(ctx, root, ours, "t", Mapping{Logical: x.logical, Events: map[string]map[string]string{"e": {"count": "$state.count & '+'"}}}, true)
	must(t, err)
	w.send(ours, "d", "e", `{"t":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":2,"last":[],"temperature":0}`)
	if all, err = w.Differences(ctx, root, ours, Target{Logical: x.logical}); err != nil || len(all) != 2 {
		t.Errorf("after changes: %v, %v", all, err)
	}
	w.activate(ours)
	if got := w.values(ours, "d", x.logical); got != `{"count":"none","last":[],"temperature":0}` {
		t.Errorf("a state that does not fit any more: %s", got)
	}
	w.send(ours, "d", "e", `{"t":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":"none+","last":[],"temperature":0}`)
	i, err := w.Item(ctx, root, ours, Schema, x.stateSchema, true)
	if err != nil || !strings.Contains(i.Content, "none") {
		t.Errorf("the active schema: %+v, %v", i, err)
	}
}
