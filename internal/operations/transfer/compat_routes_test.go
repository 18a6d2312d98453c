package transfer

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/integration/compat/cloudmqtt"
	"github.com/keepmq/keepmq/internal/integration/compat/watson"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// compatRoutes names, for the routes of the other platforms' APIs, the part that has what they show.
// A route for drafts counts as the one without "/draft".
var compatRoutes = map[string]string{
	"organisation": `/api/v0002 /api/instances /api/instances/*`,
	"users":        `/cloudmqtt/api/user /cloudmqtt/api/user/*`,
	"topic-rules":  `/cloudmqtt/api/acl`,

	"watson-services": `/s2s/services /s2s/services/*`,
	"watson-connectors": `/historianconnectors /historianconnectors/* /historianconnectors/*/destinations /historianconnectors/*/destinations/*
		/historianconnectors/*/forwardingrules /historianconnectors/*/forwardingrules/*`,
	"watson-actions":     `/actions /actions/* /actions/*/triggers /actions/*/triggers/*`,
	"watson-event-cache": `/config/lec`,
	"watson-types":       `/device/types /device/types/*`,
	"watson-groups":      `/groups /groups/*`,
	"watson-devices":     `/bulk/devices /device/types/*/devices /device/types/*/devices/*`,

	"devices":       `/device/types/*/devices/*/devices /authorization/devices /authorization/devices/* /authorization/devices/*/roles`,
	"group-devices": `/bulk/devices/* /bulk/devices/*/ids`,
	"api-keys":      `/authorization/apikeys /authorization/apikeys/* /authorization/apikeys/*/role /authorization/apikeys/*/roles`,
	"members":       `/authorization/users /authorization/users/* /authorization/users/*/roles`,
	"authorities":   `/authentication/cacertificates /authentication/cacertificates/*`,

	"device-connections":      `/logs/connection`,
	"device-locations":        `/device/types/*/devices/*/location`,
	"device-diagnostics":      `/device/types/*/devices/*/diag/logs /device/types/*/devices/*/diag/logs/* /device/types/*/devices/*/diag/errorCodes`,
	"device-management":       `/device/types/*/devices/*/mgmt`,
	"device-interface-states": `/device/types/*/devices/*/state/*`,
	"requests":                `/mgmt/requests /mgmt/requests/*`,
	"request-devices":         `/mgmt/requests/*/deviceStatus /mgmt/requests/*/deviceStatus/*/*`,
	"action-bundles":          `/mgmt/custom/bundle /mgmt/custom/bundle/*`,
	"interfaces": `/schemas /schemas/* /schemas/*/content /event/types /event/types/* /physicalinterfaces /physicalinterfaces/* /physicalinterfaces/*/events
		/physicalinterfaces/*/events/* /logicalinterfaces /logicalinterfaces/* /logicalinterfaces/*/rules /logicalinterfaces/*/rules/* /rules
		/device/types/*/physicalinterface /device/types/*/logicalinterfaces /device/types/*/mappings /device/types/*/mappings/*
		/thing/types /thing/types/* /thing/types/*/logicalinterfaces /thing/types/*/mappings /thing/types/*/mappings/*
		/thing/types/*/things /thing/types/*/things/*`,
}

// compatOmissions names, for other routes, words of the omission that lists them.
var compatOmissions = map[string]string{
	"last events":      `/device/types/*/devices/*/events /device/types/*/devices/*/events/*`,
	"states of things": `/thing/types/*/things/*/state/*`,
	"daily usage":      `/usage/data-traffic /usage/active-devices /usage/historical-data`,
	"sessions":         `/clientconnectionstates /clientconnectionstates/* /cloudmqtt/api/info/connections`,
}

// compatWithoutData are the routes that show nothing that the server stores.
const compatWithoutData = `/service-status /historian /historian/types/* /historian/types/*/devices/*`

func TestEveryCompatRouteIsExportedOrListed(t *testing.T) {
	t.Parallel()
	known := strings.Fields(compatWithoutData)
	for name, routes := range compatRoutes {
		known = append(known, strings.Fields(routes)...)
		a := archiveOf(map[string]string{partNamed(name).File(): "{}"})
		if strings.HasPrefix(name, "watson-") && !strings.Contains(a.toDo(false)[0], name) {
			t.Errorf("an import does not mention %s", name)
		}
	}
	for words, routes := range compatOmissions {
		known = append(known, strings.Fields(routes)...)
		if !strings.Contains(strings.Join(catalog.LeftOut(), "\n"), words) {
			t.Errorf("the omissions lack %q", words)
		}
	}
	unused := &registry.Registry{}
	instance, account := cloudmqtt.Faces(cloudmqtt.Config{Registry: unused})
	for _, face := range []compat.Face{watson.Face(watson.Config{Registry: unused}), instance, account} {
		for _, route := range face.Routes {
			path := strings.TrimPrefix(resource.RoutePath(face.Base+route.Path), "watson")
			if route.Method == http.MethodGet && !slices.Contains(known, path) {
				t.Errorf("GET %s%s is neither exported nor listed as left out", face.Base, route.Path)
			}
		}
	}
}
