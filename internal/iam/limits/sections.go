package limits

import (
	"context"
	"maps"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// inherit is the value in a configuration file for a limit that is not set at this level.
const inherit = "inherit"

var sections = []resource.Section{
	limitSection(resource.Section{Name: "limits", Path: "/limits"}, ""),
	limitSection(resource.Section{Name: "device_limits", Path: "/kinds/devices/limits"}, "devices"),
	limitSection(resource.Section{Name: "gateway_limits", Path: "/kinds/gateways/limits"}, "gateways"),
	limitSection(resource.Section{Name: "application_limits", Path: "/kinds/applications/limits"}, "applications"),
	limitSection(resource.Section{Name: "limits", Parent: "types", Path: "/limits"}, "type"),
}

// limitSection completes s for the limits of a kind of client or, without a kind, of the organisation.
func limitSection(s resource.Section, kind string) resource.Section {
	s.Phase, s.Permission = resource.Settings, "limit:write"
	s.Read, s.Request = limitValues, unsetInherited
	s.Fields = map[string]string{}
	for _, limit := range quota.All() {
		if kind == "" || !limit.OfOrg() {
			s.Fields[limit.String()] = limit.About()
		}
	}
	s.Defaults = func(profile string) resource.Object {
		defaults := resource.Object{}
		for name := range s.Fields {
			defaults.Set(name, inherit)
		}
		if profile == records.ProfileIoT2 { // such an organisation starts with these
			preset, _ := quota.Preset(quota.WatsonStandard)
			maps.Copy(defaults, resource.ObjectOf(preset[kind]))
		}
		return defaults
	}
	s.Impact = func(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
		return limitImpact(ctx, api, kind, s.Defaults(api.Profile()), c)
	}
	return s
}

func limitValues(_ context.Context, _ resource.API, answer resource.Object) (resource.Object, error) {
	all, err := answer.List("items")
	values := resource.Object{}
	for _, limit := range all {
		if limit.Has("set") {
			values[limit.Text("name")] = limit["set"]
		} else {
			values.Set(limit.Text("name"), inherit)
		}
	}
	return values, err
}

func unsetInherited(body resource.Object, _ resource.Change) {
	for name := range body {
		if body.Text(name) == inherit {
			body.Set(name, nil)
		}
	}
}
