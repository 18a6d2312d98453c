package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) roleRoutes(r router) {
	get(r, "/orgs/{org}/roles", "list-roles", "List the roles that can be given", byOrg(s.registry.Members.Roles, listOf(role)))
	replace(r, "/orgs/{org}/roles/{role}", "put-role", "Create or change a custom role", s.putRole)
	remove(r, "/orgs/{org}/roles/{role}", "delete-role", "Delete an unused role", doByID[InRole](s.registry.Members.DeleteRole))
}

// Role is a named set of permissions.
type Role struct {
	Name        string   `json:"name"`
	Description string   `json:"description,omitempty"`
	Builtin     bool     `json:"builtin" doc:"Built in, and cannot be changed."`
	Permissions []string `json:"permissions"`

	Created *time.Time `json:"created,omitempty" doc:"Absent if it is built in."`
}

func role(r records.Role) Role {
	return Role{Name: r.Name, Description: r.Description, Builtin: r.Builtin, Permissions: r.Set.Names(), Created: optional(r.Created)}
}

type InRole struct {
	InOrg
	Role string `path:"role" minLength:"1" maxLength:"64" doc:"The role's name."`
}

func (in InRole) id() string { return in.Role }

// NewRole is what a role consists of.
type NewRole struct {
	Description string   `json:"description,omitempty" maxLength:"200"`
	Permissions []string `json:"permissions" minItems:"1" maxItems:"64" doc:"Permission names. You cannot grant rights that you lack."`
}

func (s *server) putRole(ctx context.Context, actor iam.Actor, in *struct {
	InRole
	Body NewRole
}) (*body[Role], error) {
	set, err := rbac.Parse(in.Body.Permissions)
	if err != nil {
		return nil, err
	}
	r, err := s.registry.Members.PutRole(ctx, actor, records.Role{Org: in.org(), Name: in.Role, Description: in.Body.Description, Set: set})
	return reply(r, err, role)
}
