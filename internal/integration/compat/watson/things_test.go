package watson

import (
	"encoding/json"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// A thing type goes from a draft to things that have a state, with the status and fields
// that programs for the platform check.
func TestThings(t *testing.T) {
	f := start(t)
	var running sync.WaitGroup
	running.Go(func() { f.twin.Run(t.Context()) }) // an activation waits for it
	t.Cleanup(running.Wait)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1")
	schema := func(name, content string) string {
		t.Helper()
		i, err := f.twin.Create(t.Context(), root, f.ours, twin.Schema, twin.Item{Name: name, Content: content})
		must(t, err)
		return i.ID
	}
	var state item
	f.ask(t, who, "POST", "/draft/logicalinterfaces", map[string]string{"name": "pump", "alias": "IPump", "schemaId": schema("pump", `{"properties":{"t":{"default":0}},"required":["t"]}`)}).is(t, 201).into(t, &state)
	parts := schema("parts", `{"type":"object","properties":{"pump":{"type":"object","$logicalInterfaceRef":"IPump"}}}`)

	var room thingType
	f.ask(t, who, "POST", "/draft/thing/types", `{"id":"room","name":"Room","description":"A room","schemaId":"`+parts+`","metadata":null}`).is(t, 201).into(t, &room)
	if room.ID != "room" || room.Name != "Room" || *room.Description != "A room" || room.Schema != parts || room.Metadata != nil || room.Version != "draft" ||
		room.Refs["mappings"] != "/api/v0002/draft/thing/types/room/mappings" {
		t.Errorf("made: %+v", room)
	}
	f.ask(t, who, "POST", "/draft/thing/types", `{"id":"room","name":"Room","schemaId":"`+parts+`"}`).is(t, 409)
	f.ask(t, who, "POST", "/draft/thing/types", `{"id":"other","name":"Room","schemaId":"none"}`).is(t, 400)
	f.ask(t, who, "PUT", "/draft/thing/types/room", `{"name":"Rooms","metadata":{"floor":1}}`).is(t, 200).into(t, &room)
	if room.Name != "Rooms" || *room.Description != "A room" || string(room.Metadata) != `{"floor":1}` {
		t.Errorf("changed: %+v", room)
	}
	f.ask(t, who, "POST", "/draft/thing/types/room/logicalinterfaces", `{"id":"`+state.ID+`"}`).is(t, 201)
	const mapping = `"notificationStrategy":"on-state-change","propertyMappings":{"pump":{"t":"$event.t"}}}`
	f.ask(t, who, "POST", "/draft/thing/types/room/mappings", `{"logicalInterfaceId":"`+state.ID+`",`+mapping).is(t, 201)
	f.ask(t, who, "PUT", "/draft/thing/types/room/mappings/"+state.ID, `{`+mapping).is(t, 200)

	const things = "/thing/types/room/things"
	f.ask(t, who, "GET", "/thing/types/room", nil).is(t, 404)
	f.ask(t, who, "POST", things, `{"thingId":"r1"}`).is(t, 409) // it is not active yet
	if a := f.ask(t, who, "PATCH", "/draft/thing/types/room", `{"operation":"list-differences"}`).is(t, 200); !strings.Contains(a.body, `"contentState":"DIFFERENT"`) {
		t.Errorf("before it is active: %s", a.body)
	}
	if a := f.ask(t, who, "PATCH", "/draft/thing/types/room", `{"operation":"activate-configuration"}`).is(t, 202); !strings.Contains(a.body, `"details":{"id":"CUDIM0300I","properties":["Thing Type","room"]},"failures":[]`) {
		t.Errorf("activated: %s", a.body)
	}
	if a := f.ask(t, who, "PATCH", "/draft/thing/types/room", `{"operation":"list-differences"}`).is(t, 200); !strings.Contains(a.body, `"contentState":"SAME"`) {
		t.Errorf("when it is active: %s", a.body)
	}
	for path, want := range map[string]string{"/draft/thing/types": "Rooms", "/thing/types": "Rooms", "/thing/types?id=none": "", "/draft/thing/types?name=Rooms&_sort=-id": "Rooms"} {
		if got := f.ids(t, who, path); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}

	var made thing
	f.ask(t, who, "POST", things, `{"thingTypeId":"room","thingId":"r1","name":"Boiler room","description":null,"aggregatedObjects":{"pump":{"type":"device","typeId":"pump","id":"p1"}},"metadata":null}`).is(t, 201).into(t, &made)
	if made.Type != "room" || made.ID != "r1" || made.Name != "Boiler room" || made.Parts["pump"].ID != "p1" || made.Metadata != nil {
		t.Errorf("made: %+v", made)
	}
	f.ask(t, who, "POST", things, `{"thingId":"r1"}`).is(t, 409)
	f.ask(t, who, "PUT", things+"/r1", `{"description":"Below","metadata":{"a":1}}`).is(t, 200)
	f.ask(t, who, "GET", things+"/r1", nil).is(t, 200).into(t, &made)
	if *made.Description != "Below" || made.Parts["pump"].Type != "pump" || string(made.Metadata) != `{"a":1}` {
		t.Errorf("changed: %+v", made)
	}
	var l list[thing]
	if f.ask(t, who, "GET", things, nil).is(t, 200).into(t, &l); len(l.Results) != 1 || l.Meta.Total != 1 {
		t.Errorf("things: %+v", l)
	}
	for method, body := range map[string]any{"GET": nil, "PATCH": `{"operation":"reset-state"}`} {
		var now struct {
			State, Timestamp, Updated json.RawMessage
		}
		if f.ask(t, who, method, things+"/r1/state/IPump", body).is(t, 200).into(t, &now); string(now.State) != `{"t":0}` || now.Timestamp == nil || now.Updated == nil {
			t.Errorf("%s: %s", method, now.State)
		}
	}
	f.ask(t, who, "GET", things+"/r1/state/none", nil).is(t, 404)

	f.ask(t, who, "DELETE", "/draft/thing/types/room", nil).is(t, 409)
	f.ask(t, who, "DELETE", things+"/r1", nil).is(t, 204)
	f.ask(t, who, "DELETE", things+"/r1", nil).is(t, 404)
	f.ask(t, who, "PATCH", "/thing/types/room", `{"operation":"deactivate-configuration"}`).is(t, 202)
	f.ask(t, who, "DELETE", "/draft/thing/types/room/mappings/"+state.ID, nil).is(t, 204)
	f.ask(t, who, "DELETE", "/draft/thing/types/room/logicalinterfaces/"+state.ID, nil).is(t, 204)
	f.ask(t, who, "DELETE", "/draft/thing/types/room", nil).is(t, 204)
	f.ask(t, who, "GET", "/draft/thing/types/room", nil).is(t, 404)
	must(t, second(f.registry.Devices.DeviceType(t.Context(), root, f.ours, "pump")))
}
