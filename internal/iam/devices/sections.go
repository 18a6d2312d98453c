package devices

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

var typeSections = []resource.Section{
	{Name: "types", Path: "/types", Key: "id", Noun: "type", Phase: resource.Types, Permission: "type:write", Impact: typeDeletionImpact},
	{Name: "mapping", Parent: "types", Path: "/mapping", Permission: "type:write", Unordered: "adopt",
		Defaults:  resource.ObjectOf(map[string]any{"register": mapping.DefaultRegister}),
		Normalise: normaliseMapping, Impact: mappingImpact},
	{Name: "decoder", Parent: "types", Path: "/decoder", Permission: "type:write", Unordered: "events", Impact: decoderImpact},
	{Name: "event_schema", Parent: "types", Path: "/schema", Permission: "type:write", JSON: "schema", Unordered: "events",
		Defaults: resource.ObjectOf(map[string]any{"on_invalid": "report"}), Impact: schemaImpact},
}

var groupSections = []resource.Section{{
	Name: "groups", Path: "/groups", Key: "id", Noun: "group", Phase: resource.Groups, Permission: "group:write",
	Impact: groupImpact,
	Busy:   func(group resource.Object) bool { return group.Text("state") == records.GroupFilling },
	When: func(group resource.Object) bool {
		return group.Text("state") != records.GroupDeleting && !strings.HasPrefix(group.Text("id"), records.GatewayGroups)
	},
}}

// normaliseMapping leaves out the fields that the mapping's preset supplies.
func normaliseMapping(m resource.Object) {
	if m.Text("register") == "0" || m.Is("known_only") {
		delete(m, "register")
		m.Set("known_only", true)
	}
	supplied, err := mapping.Mapping{Preset: m.Text("preset"), Prefix: m.Text("prefix"), Confine: m.Is("confine")}.WithPreset()
	preset, found := mapping.PresetNamed(supplied.Preset)
	if err != nil || !found {
		return
	}
	m.Set("preset", supplied.Preset)
	m.Set("prefix", supplied.Prefix)
	defaults := resource.ObjectOf(map[string]any{
		"prefix": preset.Mapping.Prefix, "events": supplied.Events, "presence": supplied.Presence, "commands": supplied.Commands,
		"metadata": supplied.Metadata, "ignore": supplied.Ignore, "convert_ids": supplied.ConvertIDs,
		"offline_after_seconds": int64(supplied.OfflineAfter.Seconds()),
	})
	maps.DeleteFunc(m, func(field string, value json.RawMessage) bool { return bytes.Equal(value, defaults[field]) })
}

func mappingImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	sentence := "%s would come under the new mapping."
	switch {
	case len(c.After) == 0:
		sentence = "%s would no longer have mapped topics."
	case c.After.Is("confine") && !c.Before.Is("confine"):
		sentence = "%s would come under the new mapping, which limits a device's credential to its own topics."
	}
	return resource.OnlineDevices(ctx, api, "type", c.Name, sentence)
}

func decoderImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	sentence := "Payloads of %s would be read by the new decoder."
	if len(c.After) == 0 {
		sentence = "Payloads of %s would no longer be decoded."
	}
	return resource.OnlineDevices(ctx, api, "type", c.Name, sentence)
}

func schemaImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	sentence := "Events of %s would be reported if they do not fit the schema."
	switch {
	case len(c.After) == 0:
		sentence = "Events of %s would no longer be checked."
	case c.After.Text("on_invalid") == eventschema.Refuse:
		sentence = "Events of %s would be refused if they do not fit the schema."
	}
	return resource.OnlineDevices(ctx, api, "type", c.Name, sentence)
}

// groupImpact says who gains and loses which devices.
func groupImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if c.Before == nil || c.After != nil && c.After.Text("where") == c.Before.Text("where") {
		return nil, nil
	}
	var preview GroupPreview
	err := api.Call(ctx, http.MethodPost, c.Before.Path("/groups/{id}/preview"), c.After.Only("where"), &preview)
	if err != nil || c.After != nil {
		return preview.Sentences(), err
	}
	all, err := resource.OnlineDevices(ctx, api, "group", c.Name, "%s would stay connected, but nobody would have access through this group.")
	return append(all, preview.DeletionSentences()...), err
}

// typeDeletionImpact warns of things that are deleted with a type, and that the caller cannot see.
func typeDeletionImpact(_ context.Context, _ resource.API, c resource.Change) ([]string, error) {
	if c.After != nil {
		return nil, nil
	}
	return []string{"If people have private dashboards for this type, those are deleted with it."}, nil
}
