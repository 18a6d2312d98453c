package command

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "command",
	Subject: "commands",
	Routes:  "org/commands org/command-broadcasts org/types/*/commands",
	Actions: "command.broadcast command.cancel command.cancel_broadcast command.send type.commands",
	Tables:  resource.Tables{Device: "device_command", Org: "command_broadcast command_count command_declaration"},
	PersonRows: []resource.PersonRows{
		{Table: "device_command", Where: resource.ActorIs("sender"), Export: "org created_at"},
		{Table: "command_broadcast", Where: resource.ActorIs("sender"), Export: "org created_at"},
	},
	Export: []resource.Part{
		{Name: "type-commands", Parent: "types", Path: "/types/{id}/commands", Needs: []string{"declaration"}},
		{Name: "commands", Path: "/commands?limit=1000", NoStep: true},
		{Name: "command-broadcasts", Path: "/command-broadcasts", NoStep: true},
	},
	Import: []resource.Step{
		{Part: "type-commands", Phase: resource.Types, Name: "{id}", Anonymous: true, Restricts: true,
			Apply: resource.Send(http.MethodPut, "/types/{id}/commands", resource.Fields("declaration"))},
	},
	Config: []resource.Section{
		{Name: "commands", Parent: "types", Path: "/commands", Permission: "type:write", Value: "declaration", JSON: "declaration", Impact: declarationImpact},
	},
}}

func declarationImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	sentence := "New commands for %s would be checked against this declaration."
	if len(c.After) == 0 {
		sentence = "Commands for %s would no longer be checked."
	}
	return resource.OnlineDevices(ctx, api, "type", c.Name, sentence)
}
