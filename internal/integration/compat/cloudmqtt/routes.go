package cloudmqtt

import (
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// routes is every route of an instance: what it takes, and what it answers when it is
// done. A rule for all users takes rule:read or rule:write, too.
func (s *server) routes() []compat.Route {
	return []compat.Route{
		{Method: "GET", Path: "/user", Needs: rbac.UserRead, Status: 200, Do: s.listUsers},
		{Method: "POST", Path: "/user", Needs: rbac.UserWrite, Status: 204, Do: s.createUser},
		{Method: "PUT", Path: "/user", Needs: rbac.UserWrite, Status: 204, Do: s.setPassword},
		{Method: "GET", Path: "/user/{user}", Needs: rbac.UserRead, Status: 200, Do: s.getUser},
		{Method: "PUT", Path: "/user/{user}", Needs: rbac.UserWrite, Status: 204, Do: s.setPassword},
		{Method: "DELETE", Path: "/user/{user}", Needs: rbac.UserWrite, Status: 204, Do: s.deleteUser},

		{Method: "GET", Path: "/acl", Needs: rbac.UserRead, Status: 200, Do: s.listRules},
		{Method: "POST", Path: "/acl", Needs: rbac.UserWrite, Status: 204, Do: s.createRule},
		{Method: "DELETE", Path: "/acl", Needs: rbac.UserWrite, Status: 204, Do: s.deleteRule},

		{Method: "GET", Path: "/info/connections", Needs: rbac.UserRead, Status: 200, Do: s.listConnections},
		{Method: "POST", Path: "/instance/restart", Needs: rbac.OrgWrite, Status: 204, Do: s.restart(false)},
		{Method: "POST", Path: "/instance/reset", Needs: rbac.OrgWrite, Status: 204, Do: s.restart(true)},
	}
}

// accountRoutes is every route of an account, which is the installation.
func (s *server) accountRoutes() []compat.Route {
	return []compat.Route{
		{Method: "GET", Path: "", Admin: true, Status: 200, Do: s.listInstances},
		{Method: "POST", Path: "", Admin: true, Status: 200, Do: s.createInstance},
		{Method: "GET", Path: "/{id}", Admin: true, Status: 200, Do: s.getInstance},
		{Method: "PUT", Path: "/{id}", Admin: true, Status: 200, Do: s.updateInstance},
		{Method: "DELETE", Path: "/{id}", Admin: true, Status: 204, Do: s.deleteInstance},
	}
}
