package watson

import (
	"slices"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// routes is every route of the face: what it takes, and what it answers when it is
// done. The functions of a resource are in the file that has its name.
func (s *server) routes() []compat.Route {
	const (
		types   = "/device/types"
		typ     = types + "/{type}"
		devices = typ + "/devices"
		device  = devices + "/{device}"

		rights = "/authorization/devices/{client}"
		keys   = "/authorization/apikeys"
		users  = "/authorization/users"
	)
	return slices.Concat([]compat.Route{
		{Method: "GET", Path: "", Needs: rbac.OrgRead, Status: 200, Do: s.getOrg},
		{Method: "GET", Path: "/service-status", Needs: rbac.OrgRead, Status: 200, Do: s.serviceStatus},
		{Method: "GET", Path: "/usage/data-traffic", Needs: rbac.LimitRead, Status: 200, Do: s.usageOf(bytesOf)},
		{Method: "GET", Path: "/usage/active-devices", Needs: rbac.LimitRead, Status: 200, Do: s.usageOf(devicesOf)},
		{Method: "GET", Path: "/usage/historical-data", Needs: rbac.LimitRead, Status: 200, Do: s.usageOf(noHistory)},

		{Method: "GET", Path: "/clientconnectionstates", Needs: rbac.DeviceRead, Status: 200, Do: s.listClientStates},
		{Method: "GET", Path: "/clientconnectionstates/{client}", Needs: rbac.DeviceRead, Status: 200,
			Do: byID("client", s.Presence.State, clientStateOf)},
		{Method: "GET", Path: "/logs/connection", Needs: rbac.DeviceRead, Status: 200, Do: s.connectionLog},

		{Method: "GET", Path: types, Needs: rbac.TypeRead, Status: 200, Do: s.listTypes},
		{Method: "POST", Path: types, Needs: rbac.TypeWrite, Status: 201, Do: withBody(s.createType)},
		{Method: "GET", Path: typ, Needs: rbac.TypeRead, Status: 200, Do: byID("type", s.Registry.Devices.DeviceType, typeOf)},
		{Method: "PUT", Path: typ, Needs: rbac.TypeWrite, Status: 200, Do: withBody(s.updateType)},
		{Method: "DELETE", Path: typ, Needs: rbac.TypeWrite, Status: 204, Do: doByID("type", s.Registry.Devices.DeleteDeviceType)},

		{Method: "GET", Path: devices, Needs: rbac.DeviceRead, Status: 200, Do: s.listDevicesOfType},
		{Method: "POST", Path: devices, Needs: rbac.DeviceWrite, Status: 201, Do: withBody(s.createDevice)},
		{Method: "GET", Path: device, Needs: rbac.DeviceRead, Status: 200, Do: s.getDevice},
		{Method: "PUT", Path: device, Needs: rbac.DeviceWrite, Status: 200, Do: withBody(s.updateDevice)},
		{Method: "DELETE", Path: device, Needs: rbac.DeviceWrite, Status: 204, Do: s.deleteDevice},
		{Method: "GET", Path: device + "/devices", Needs: rbac.DeviceRead, Status: 200, Do: s.listAttached},

		{Method: "GET", Path: device + "/location", Needs: rbac.DeviceRead, Status: 200, Do: s.getLocation},
		{Method: "PUT", Path: device + "/location", Needs: rbac.DeviceWrite, Status: 200, Do: s.updateLocation},
		{Method: "GET", Path: device + "/diag/logs", Needs: rbac.DeviceRead, Status: 200, Do: s.listLog},
		{Method: "POST", Path: device + "/diag/logs", Needs: rbac.DeviceWrite, Status: 201, Do: s.addLog, Body: maxBulk},
		{Method: "DELETE", Path: device + "/diag/logs", Needs: rbac.DeviceWrite, Status: 204, Do: s.clearLog},
		{Method: "GET", Path: device + "/diag/logs/{id}", Needs: rbac.DeviceRead, Status: 200, Do: s.getLogEntry},
		{Method: "DELETE", Path: device + "/diag/logs/{id}", Needs: rbac.DeviceWrite, Status: 204, Do: s.deleteLogEntry},
		{Method: "GET", Path: device + "/diag/errorCodes", Needs: rbac.DeviceRead, Status: 200, Do: s.listErrorCodes},
		{Method: "POST", Path: device + "/diag/errorCodes", Needs: rbac.DeviceWrite, Status: 201, Do: withBody(s.addErrorCode)},
		{Method: "DELETE", Path: device + "/diag/errorCodes", Needs: rbac.DeviceWrite, Status: 204, Do: s.clearErrorCodes},

		{Method: "GET", Path: device + "/events", Needs: rbac.EventReceive, Status: 200, Do: s.listLastEvents},
		{Method: "GET", Path: device + "/events/{event}", Needs: rbac.EventReceive, Status: 200, Do: s.getLastEvent},
		{Method: "GET", Path: "/config/lec", Needs: rbac.OrgRead, Status: 200, Do: s.getEventCache},
		{Method: "PUT", Path: "/config/lec", Needs: rbac.OrgRead, Status: 200, Do: s.updateEventCache}, // the service asks for more

		{Method: "GET", Path: "/bulk/devices", Needs: rbac.DeviceRead, Status: 200, Do: s.listDevices},
		{Method: "POST", Path: "/bulk/devices/add", Needs: rbac.DeviceWrite, Status: 201, Do: withBody(s.addDevices), Body: maxBulk},
		{Method: "POST", Path: "/bulk/devices/remove", Needs: rbac.DeviceWrite, Status: 201, Do: withBody(s.removeDevices), Body: maxBulk},
		{Method: "PUT", Path: "/bulk/devices/update", Needs: rbac.DeviceWrite, Status: 200, Do: s.updateDevices, Body: maxBulk},
		{Method: "GET", Path: "/bulk/devices/{group}", Needs: rbac.GroupRead, Status: 200, Do: s.groupDevices},
		{Method: "GET", Path: "/bulk/devices/{group}/ids", Needs: rbac.GroupRead, Status: 200, Do: s.groupIDs},
		{Method: "PUT", Path: "/bulk/devices/{group}/add", Needs: rbac.GroupWrite, Status: 200, Do: s.addToGroup},
		{Method: "PUT", Path: "/bulk/devices/{group}/remove", Needs: rbac.GroupWrite, Status: 200, Do: s.removeFromGroup},

		{Method: "GET", Path: "/groups", Needs: rbac.GroupRead, Status: 200, Do: s.listGroups},
		{Method: "POST", Path: "/groups", Needs: rbac.GroupWrite, Status: 201, Do: s.createGroup},
		{Method: "GET", Path: "/groups/{group}", Needs: rbac.GroupRead, Status: 200, Do: byID("group", s.Registry.Devices.Group, groupOf)},
		{Method: "PUT", Path: "/groups/{group}", Needs: rbac.GroupWrite, Status: 200, Do: s.updateGroup},
		{Method: "DELETE", Path: "/groups/{group}", Needs: rbac.GroupWrite, Status: 200,
			Do: doByID("group", s.Registry.Devices.DeleteGroup)},

		{Method: "PUT", Path: "/accesscontrol", Needs: rbac.OrgRead, Status: 200, Do: s.accessControl},
		{Method: "GET", Path: "/authorization/devices", Needs: rbac.DeviceRead, Status: 200, Do: s.listDeviceRights},
		{Method: "GET", Path: rights, Needs: rbac.DeviceRead, Status: 200, Do: s.getDeviceRights},
		{Method: "PUT", Path: rights, Needs: rbac.DeviceWrite, Status: 200, Do: s.updateDeviceRights},
		{Method: "GET", Path: rights + "/roles", Needs: rbac.DeviceRead, Status: 200, Do: s.getDeviceRoles},
		{Method: "PUT", Path: rights + "/roles", Needs: rbac.DeviceWrite, Status: 200, Do: s.updateDeviceRoles},
		{Method: "PUT", Path: rights + "/withroles", Needs: rbac.DeviceWrite, Status: 200, Do: s.updateDeviceRights},

		{Method: "GET", Path: keys, Needs: rbac.ApplicationRead, Status: 200, Do: s.listKeys},
		{Method: "POST", Path: keys, Needs: rbac.ApplicationWrite, Status: 201, Do: s.createKey},
		{Method: "GET", Path: keys + "/{key}", Needs: rbac.ApplicationRead, Status: 200, Do: s.getKey},
		{Method: "PUT", Path: keys + "/{key}", Needs: rbac.ApplicationWrite, Status: 200, Do: s.updateKey},
		{Method: "DELETE", Path: keys + "/{key}", Needs: rbac.ApplicationWrite, Status: 204,
			Do: doByID("key", s.Registry.Applications.DeleteApplication)},
		{Method: "GET", Path: keys + "/{key}/roles", Needs: rbac.ApplicationRead, Status: 200, Do: s.getKeyRoles},
		{Method: "GET", Path: keys + "/{key}/role", Needs: rbac.ApplicationRead, Status: 200, Do: s.getKeyRoles},
		{Method: "PUT", Path: keys + "/{key}/roles", Needs: rbac.ApplicationWrite, Status: 200, Do: withBody(s.updateKeyRoles)},
		{Method: "PUT", Path: keys + "/{key}/role", Needs: rbac.ApplicationWrite, Status: 200, Do: withBody(s.updateKeyRoles)},

		{Method: "GET", Path: users, Needs: rbac.MemberRead, Status: 200, Do: s.listUsers},
		{Method: "POST", Path: users + "/multiple", Needs: rbac.MemberWrite, Status: 201, Do: s.inviteUsers},
		{Method: "GET", Path: users + "/{user}", Needs: rbac.MemberRead, Status: 200, Do: byID("user", s.Registry.Members.Member, userOf)},
		{Method: "PUT", Path: users + "/{user}", Needs: rbac.MemberWrite, Status: 200, Do: s.updateUser},
		{Method: "DELETE", Path: users + "/{user}", Needs: rbac.MemberWrite, Status: 204,
			Do: doByID("user", s.Registry.Members.RemoveMember)},
		{Method: "GET", Path: users + "/{user}/roles", Needs: rbac.MemberRead, Status: 200, Do: s.getUserRoles},
		{Method: "PUT", Path: users + "/{user}/roles", Needs: rbac.MemberWrite, Status: 200, Do: withBody(s.updateUserRoles)},
	}, s.authorityRoutes(), s.managementRoutes(), s.interfaceRoutes(), s.twinRoutes(), s.thingRoutes(), s.actionRoutes(), s.connectorRoutes())
}
