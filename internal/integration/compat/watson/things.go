package watson

import (
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// thingRoutes are those of types of things, but for what these have in common with device
// types, and of things.
func (s *server) thingRoutes() []compat.Route {
	const (
		types = "/thing/types"
		typ   = types + "/{thing}"
		all   = typ + "/things"
		one   = all + "/{id}"
		state = all + "/{device}/state/{id}"
	)
	return []compat.Route{
		{Method: "GET", Path: "/draft" + types, Needs: rbac.TypeRead, Status: 200, Do: s.listThingTypes(false)},
		{Method: "POST", Path: "/draft" + types, Needs: rbac.TypeWrite, Status: 201, Do: withBody(s.createThingType)},
		{Method: "GET", Path: "/draft" + typ, Needs: rbac.TypeRead, Status: 200, Do: s.getThingType(false)},
		{Method: "PUT", Path: "/draft" + typ, Needs: rbac.TypeWrite, Status: 200, Do: withBody(s.updateThingType)},
		{Method: "DELETE", Path: "/draft" + typ, Needs: rbac.TypeWrite, Status: 204, Do: doByID("thing", s.Twin.DeleteThingType)},
		{Method: "PATCH", Path: "/draft" + typ, Needs: rbac.TypeWrite, Status: 200, Do: s.patchDraft},
		{Method: "GET", Path: types, Needs: rbac.TypeRead, Status: 200, Do: s.listThingTypes(true)},
		{Method: "GET", Path: typ, Needs: rbac.TypeRead, Status: 200, Do: s.getThingType(true)},
		{Method: "PATCH", Path: typ, Needs: rbac.TypeWrite, Status: 202, Do: s.patchActive},

		{Method: "GET", Path: all, Needs: rbac.DeviceRead, Status: 200, Do: s.listThings},
		{Method: "POST", Path: all, Needs: rbac.DeviceWrite, Status: 201, Do: withBody(s.createThing)},
		{Method: "GET", Path: one, Needs: rbac.DeviceRead, Status: 200, Do: s.getThing},
		{Method: "PUT", Path: one, Needs: rbac.DeviceWrite, Status: 200, Do: withBody(s.updateThing)},
		{Method: "DELETE", Path: one, Needs: rbac.DeviceWrite, Status: 204, Do: s.deleteThing},
		{Method: "GET", Path: state, Needs: rbac.EventReceive, Status: 200, Do: s.getState},
		{Method: "PATCH", Path: state, Needs: rbac.DeviceWrite, Status: 200, Do: s.resetState},
	}
}

type thingType struct {
	made
	Schema   string            `json:"schemaId"`
	Metadata json.RawMessage   `json:"metadata,omitempty"`
	Refs     map[string]string `json:"refs"`
}

func thingTypeOf(t twin.Type, active bool) thingType {
	id, _ := twin.ThingID(t.Type)
	from := base
	if !active {
		from += "/draft"
	}
	at := from + "/thing/types/" + id
	out := thingType{made: madeOf(t.Thing.Made, active), Schema: t.Thing.Schema, Metadata: t.Thing.Metadata,
		Refs: map[string]string{"schema": from + "/schemas/" + t.Thing.Schema, "mappings": at + "/mappings", "logicalInterfaces": at + "/logicalinterfaces"}}
	out.ID, out.Name, out.Description = id, t.Thing.Name, &t.Thing.Description
	return out
}

func (s *server) listThingTypes(active bool) func(context.Context, *compat.Call) (any, error) {
	fields := map[string]func(twin.Type) string{"id": func(t twin.Type) string { return t.Type }, "name": func(t twin.Type) string { return t.Thing.Name }}
	return func(ctx context.Context, c *compat.Call) (any, error) {
		p, err := pageOf(c, []string{"id", "-id", "name", "-name"}, "id", "name", "schemaId")
		if err != nil {
			return nil, err
		}
		all, err := s.Twin.ThingTypes(ctx, c.Actor, c.Org, active)
		if err != nil {
			return nil, err
		}
		var chosen []twin.Type
		for _, t := range all {
			is := func(filter, value string) bool { return c.Query(filter) == "" || c.Query(filter) == value }
			if id, _ := twin.ThingID(t.Type); is("id", id) && is("name", t.Thing.Name) && is("schemaId", t.Thing.Schema) {
				chosen = append(chosen, t)
			}
		}
		return sortedPage(c, p, chosen, func(t twin.Type) thingType { return thingTypeOf(t, active) }, fields)
	}
}

// A thingTypeChange is what a type of things is made from, and changed by. What is absent
// or null stays as it is.
type thingTypeChange struct {
	ID          string          `json:"id"`
	Name        *string         `json:"name"`
	Description *string         `json:"description"`
	Schema      *string         `json:"schemaId"`
	Metadata    json.RawMessage `json:"metadata"`
}

func (x thingTypeChange) apply(t *twin.ThingType) {
	set(&t.Name, x.Name)
	set(&t.Description, x.Description)
	set(&t.Schema, x.Schema)
	if m := given(x.Metadata); m != nil {
		t.Metadata = m
	}
}

func set(to, from *string) {
	if from != nil {
		*to = *from
	}
}

func (s *server) createThingType(ctx context.Context, c *compat.Call, in thingTypeChange) (any, error) {
	t := twin.ThingType{Name: in.ID}
	in.apply(&t)
	made, err := s.Twin.CreateThingType(ctx, c.Actor, c.Org, in.ID, t)
	if err != nil {
		return nil, err
	}
	return thingTypeOf(made, false), nil
}

func (s *server) getThingType(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		t, err := s.Twin.ThingType(ctx, c.Actor, c.Org, c.Path("thing"), active)
		if err != nil {
			return nil, err
		}
		return thingTypeOf(t, active), nil
	}
}

func (s *server) updateThingType(ctx context.Context, c *compat.Call, in thingTypeChange) (any, error) {
	t, err := s.Twin.UpdateThingType(ctx, c.Actor, c.Org, c.Path("thing"), in.apply)
	if err != nil {
		return nil, err
	}
	return thingTypeOf(t, false), nil
}

type thing struct {
	Type string `json:"thingTypeId"`
	ID   string `json:"thingId"`
	made
	Parts    map[string]twin.Part `json:"aggregatedObjects"`
	Metadata json.RawMessage      `json:"metadata,omitempty"`
}

func thingOf(t twin.Thing) thing {
	out := thing{Type: t.Type, ID: t.ID, made: madeOf(t.Made, true), Parts: t.Parts, Metadata: t.Metadata}
	out.Name, out.Description = t.Name, &t.Description
	return out
}

func (s *server) listThings(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, []string{"thingId"})
	if err != nil {
		return nil, err
	}
	size, next := first(p.Limit, usualPage), ""
	all, total, err := s.Twin.Things(ctx, c.Actor, c.Org, c.Path("thing"), p.After, size+1)
	if err != nil {
		return nil, err
	}
	if len(all) > size {
		all = all[:size]
		next = all[size-1].ID
	}
	return newList(p, all, next, thingOf, func() (int64, error) { return total, nil })
}

// A thingChange is what a thing is made from, and changed by. What is absent or null stays
// as it is.
type thingChange struct {
	ID          string               `json:"thingId"`
	Name        *string              `json:"name"`
	Description *string              `json:"description"`
	Parts       map[string]twin.Part `json:"aggregatedObjects"`
	Metadata    json.RawMessage      `json:"metadata"`
}

func (x thingChange) apply(t *twin.Thing) {
	set(&t.Name, x.Name)
	set(&t.Description, x.Description)
	if x.Parts != nil {
		t.Parts = x.Parts
	}
	if m := given(x.Metadata); m != nil {
		t.Metadata = m
	}
}

func (s *server) createThing(ctx context.Context, c *compat.Call, in thingChange) (any, error) {
	t := twin.Thing{Type: c.Path("thing"), ID: in.ID, Parts: map[string]twin.Part{}}
	in.apply(&t)
	t, err := s.Twin.CreateThing(ctx, c.Actor, c.Org, t)
	return reply(t, err, thingOf)
}

func (s *server) getThing(ctx context.Context, c *compat.Call) (any, error) {
	t, err := s.Twin.Thing(ctx, c.Actor, c.Org, c.Path("thing"), c.Path("id"))
	return reply(t, err, thingOf)
}

func (s *server) updateThing(ctx context.Context, c *compat.Call, in thingChange) (any, error) {
	t, err := s.Twin.UpdateThing(ctx, c.Actor, c.Org, c.Path("thing"), c.Path("id"), in.apply)
	return reply(t, err, thingOf)
}

func (s *server) deleteThing(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Twin.DeleteThing(ctx, c.Actor, c.Org, c.Path("thing"), c.Path("id"))
}
