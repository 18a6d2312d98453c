package command

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:       "command",
	Subject:    "commands",
	Routes:     "org/commands org/types/*/commands",
	Actions:    "command.cancel command.send type.commands",
	Tables:     resource.Tables{Device: "device_command", Org: "command_declaration"},
	PersonRows: []resource.PersonRows{{Table: "device_command", Where: resource.ActorIs("sender"), Export: "org created_at"}},
	Export: []resource.Part{
		{Name: "type-commands", Parent: "types", Path: "/types/{id}/commands", Needs: []string{"declaration"}},
		{Name: "commands", Path: "/commands", NoStep: true},
	},
	Import: []resource.Step{
		{Part: "type-commands", Phase: resource.Types, Name: "{id}", Anonymous: true, Restricts: true,
			Apply: resource.Send(http.MethodPut, "/types/{id}/commands", resource.Fields("declaration"))},
	},
}}
