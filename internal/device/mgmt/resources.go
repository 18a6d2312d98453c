package mgmt

import (
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of the data that this package stores.
var Resources = []resource.Resource{{
	Name: "managed device",
	Routes: `org/devices/*/*/management org/devices/*/*/diagnostics org/devices/*/*/location
		watson/device/types/*/devices/*/mgmt watson/device/types/*/devices/*/diag
		watson/device/types/*/devices/*/location`,
	Actions: `device.dormant device.error device.error.clear device.location device.log device.log.clear device.log.delete
		device.manage device.unmanage`,
	Tables: resource.Tables{Device: "device_error_code device_location device_log managed_device"},
	Export: []resource.Part{
		{Name: "device-diagnostics", Parent: "devices", Path: "/devices/{type}/{id}/diagnostics", Needs: []string{"error_codes", "log"}, NoStep: true,
			Devices: resource.WithRowIn("device_error_code", "device_log")},
		{Name: "device-locations", Parent: "devices", Path: "/devices/{type}/{id}/location",
			Devices: resource.WithRowIn("device_location")},
		{Name: "device-management", Parent: "devices", Path: "/devices/{type}/{id}/management", Needs: []string{"supports", "firmware"}, NoStep: true,
			Devices: resource.WithRowIn("managed_device")},
	},
	Import: []resource.Step{
		{Part: "device-locations", Phase: resource.Devices, Name: "{type}:{id}", Parallel: true,
			Apply: resource.Send(http.MethodPut, "/devices/{type}/{id}/location", resource.As[client.Place])},
	},
}, {
	Name:    "management request",
	Subject: "device management",
	Routes:  "org/requests org/action-bundles watson/mgmt",
	Actions: "bundle.create bundle.delete bundle.update request.cancel request.delete request.result request.timeout",
	Opens:   []resource.Opening{{Kind: "request", Actions: "request.create", Containment: resource.Stop}},
	Tables:  resource.Tables{Device: "management_target", Org: "action_bundle management_request"},
	PersonRows: []resource.PersonRows{
		{Table: "management_request", Where: resource.ActorIs("maker"), Export: "org created_at"},
	},
	Export: []resource.Part{
		{Name: "action-bundles", Path: "/action-bundles"},
		{Name: "requests", Path: "/requests", NoStep: true},
		{Name: "request-devices", Parent: "requests", Path: "/requests/{id}/devices?limit=1000", NoStep: true},
	},
	Import: []resource.Step{
		{Part: "action-bundles", Phase: resource.Management, Name: "{id}", Anonymous: true,
			Apply: resource.Send(http.MethodPut, "/action-bundles/{id}", resource.Fields("actions", "description", "version"))},
	},
}}

// Ways returns how containment stops requests.
func (s *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT EXISTS (SELECT 1 FROM management_target WHERE org = $1 AND request = $2 AND status = 1)`)
	return containment.Ways{"request": {Open: open, Cancel: s.Cancel}}
}
