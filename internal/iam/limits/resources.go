package limits

import (
	"context"
	"net/http"
	"net/url"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "limit",
	Subject: "limits",
	Routes: `org/limits org/limit-events org/kinds org/types/*/limits org/devices/*/*/limits org/apps/*/limits
		org/users/*/limits org/bridges/*/limits org/client-limits`,
	Views:   "org/limit-events org/kinds/*/limits org/devices/*/*/limits org/apps/*/limits org/users/*/limits org/bridges/*/limits",
	Actions: "application.limits bridge.limits kind.limits org.limits type.limits user.limits",
	Export: []resource.Part{
		{Name: "limits", Path: "/limits"},
		{Name: "limits-of-devices", Path: "/kinds/devices/limits"},
		{Name: "limits-of-gateways", Path: "/kinds/gateways/limits"},
		{Name: "limits-of-applications", Path: "/kinds/applications/limits"},
		{Name: "type-limits", Parent: "types", Path: "/types/{id}/limits", Needs: []string{"set"}},
		{Name: "client-limits", Path: "/client-limits"},
	},
	Import: []resource.Step{
		limitsStep("limits", "/limits"),
		limitsStep("limits-of-devices", "/kinds/devices/limits"),
		limitsStep("limits-of-gateways", "/kinds/gateways/limits"),
		limitsStep("limits-of-applications", "/kinds/applications/limits"),
		{Part: "type-limits", Phase: resource.Types, Name: "{id}", Anonymous: true, Restricts: true,
			Apply: resource.Send(http.MethodPatch, "/types/{id}/limits", func(limit resource.Object) resource.Object {
				return resource.Object{limit.Text("name"): limit["set"]}
			})},
		{Part: "client-limits", Phase: resource.Rules, Name: "{name}", Anonymous: true,
			When:  func(c resource.Object) bool { return !isOfBridge(c) },
			Apply: importClientLimits},
	},
	ToDo: []resource.Reminder{
		{Part: "client-limits", When: isOfBridge, Text: "Give the bridges of client-limits.jsonl (%d) their limits again: keepmq limit set --bridge"},
	},
	Config: sections,
}}

func limitsStep(part, path string) resource.Step {
	return resource.Step{
		Part: part, Phase: resource.Settings, Label: resource.Uncounted, Anonymous: true, Restricts: true,
		Instead: func(ctx context.Context, im resource.Importer) error {
			return im.Refused(part, "", importLimits(ctx, im, part, path))
		},
	}
}

// importLimits sets the limits of a part to their exported values.
func importLimits(ctx context.Context, im resource.Importer, part, path string) error {
	queueFull := quota.ClientQueueFull.String()
	wanted, refusedByDefault := resource.Object{}, false
	err := im.Each(part, func(limit resource.Object) error {
		wanted[limit.Text("name")] = limit["set"]
		if part == "limits" && limit.Text("name") == queueFull && !limit.Has("set") {
			refusedByDefault = limit.Text("effective") == "refuse"
		}
		return nil
	})
	if err != nil {
		return err
	}
	changes := resource.Object{}
	err = im.List(ctx, path, func(limit resource.Object) error {
		name := limit.Text("name")
		if value := wanted[name]; value != nil && string(value) != string(limit["set"]) {
			changes[name] = value
		}
		if name == queueFull && refusedByDefault && limit.Text("default") != "refuse" {
			changes.Set(name, "refuse") // a move must not make an organisation start to drop messages
		}
		return nil
	})
	if err != nil || len(changes) == 0 {
		return err
	}
	return im.Call(ctx, http.MethodPatch, path, changes, nil)
}

// importClientLimits gives an API key or an MQTT user its own limits again.
func importClientLimits(ctx context.Context, im resource.Importer, c resource.Object) error {
	path := c.Path("/users/{name}/limits")
	if c.Text("kind") == "application" {
		path = "/apps/" + url.PathEscape(im.Target().KeyID(c.Text("name"))) + "/limits"
	}
	return im.Call(ctx, http.MethodPatch, path, c.Child("limits"), nil)
}

// isOfBridge reports whether a line of client-limits is that of a bridge. Bridges are not imported.
func isOfBridge(c resource.Object) bool { return c.Text("kind") == "bridge" }
