package twin

import (
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of the data that this package stores.
var Resources = []resource.Resource{{
	Name:    "interface",
	Subject: "organisations",
	Routes: `org/interface-definitions org/devices/*/*/states watson/schemas watson/event/types watson/physicalinterfaces
		watson/logicalinterfaces watson/rules watson/thing watson/device/types/*/physicalinterface
		watson/device/types/*/logicalinterfaces watson/device/types/*/mappings watson/device/types/*/devices/*/state`,
	Actions: `device.state.reset event_type.create event_type.delete event_type.update interfaces.activate
		interfaces.deactivate logical.create logical.delete logical.update physical.create physical.delete
		physical.update rule.create rule.delete rule.update schema.create schema.delete schema.update thing.create
		thing.delete thing.update thing_type.create thing_type.delete type.interfaces`,
	Tables: resource.Tables{
		Device: "thing_part twin_state",
		Org:    "thing thing_state twin_draft twin_model twin_part twin_partition twin_position",
	},
	Export: []resource.Part{
		{Name: "device-interface-states", Parent: "devices", Path: "/devices/{type}/{id}/states", NoStep: true,
			Devices: `EXISTS (SELECT 1 FROM twin_model m WHERE m.org = d.org AND m.type = d.type)`},
		{Name: "interfaces", Path: "/interface-definitions"},
	},
	Import: []resource.Step{
		{Part: "interfaces", Phase: resource.Groups, Name: "{kind} {id}", Creates: true, Anonymous: true,
			Apply: resource.Send(http.MethodPost, "/interface-definitions", resource.As[client.InterfaceDefinition])},
	},
}}
