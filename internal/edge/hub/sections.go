package hub

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

var fleetSections = []resource.Section{{
	Name: "edge_fleets", Path: "/edge-fleets", Key: "name", Noun: "edge fleet", Phase: resource.Rules, Permission: "device:manage",
	Omit: "comment dry_run force origin skip_invalid",
	Defaults: func(string) resource.Object {
		return resource.ObjectOf(DefaultFleetSettings()).With("window", "")
	},
	Read: func(ctx context.Context, api resource.API, fleet resource.Object) (resource.Object, error) {
		var revision resource.Object
		err := api.Call(ctx, http.MethodGet, fleet.Path("/edge-fleets/{name}/revisions/{revision}"), nil, &revision)
		return fleet.Child("settings").With("name", fleet["name"]).With("text", revision["text"]), err
	},
	Normalise: func(fleet resource.Object) { fleet.Set("text", plan.Clean(fleet.Text("text"))) },
}}
