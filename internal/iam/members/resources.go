package members

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "member",
	Subject: "members",
	Routes:  "org/members org/owner /me/memberships watson/authorization/users",
	Views:   "org/members/*/belongings",
	Actions: "member.appoint member.join member.remove member.update",
	Decisions: []decision.Rule{
		{Table: "member", Key: "person", Follow: "role role_limit provider_role provider_until provider_limit invited expires_at ends_at",
			Restrict: "disabled limited own_limit", Before: records.KeepRoleUnlessLowered},
	},
	Tables: resource.Tables{Org: "member"},
	References: []resource.Reference{
		{Column: "member.role", To: "role"},
		{Column: "member.role_limit", To: "role", Harmless: "it only takes from the role that a provider gives"},
		{Column: "member.provider_groups", To: "resource group", Harmless: "they are the provider's groups, and name none of ours"},
		{Column: "member.provider_limit", To: "resource group", Harmless: "it only bounds the groups that an administrator may choose"},
		{Column: "member.provider_role", To: "role", Harmless: "it only bounds the roles that an administrator may choose"},
	},
	PersonRows: []resource.PersonRows{
		{Table: "member", Where: `person = $1`, Export: "org person role limited disabled expires_at created_at address provider_groups"},
	},
	Export: []resource.Part{{Name: "members", Path: "/members", Detail: "/members/{person}"}},
	ToDo: []resource.Reminder{
		{Part: "members", Text: "Invite the people of members.jsonl (%d), and add them to their teams: keepmq member invite"},
		{Part: "members", When: func(member resource.Object) bool { return !member.Has("email") && !member.Has("unconfirmed_email") },
			Text: "Find the addresses of the members who have none in that file (%d): audit.jsonl has those that were invited, under invitation.create."},
		{Part: "members", When: isRestrictedFromProvider,
			Text: "Before you add a sign-in provider, take the people whom members.jsonl shows as restricted (%d) out of its groups. " +
				"It would give them their whole role, without their suspension, lower role, end or limit to groups."},
	},
}, {
	Name:    "removed member",
	Subject: "members",
	Routes:  "org/removed-members",
	Opens:   []resource.Opening{{Kind: "readmission", Actions: "member.readmit", Containment: resource.Review}},
	Decisions: []decision.Rule{
		{Table: "removed_member", Key: "person hash", Follow: "issuer removed_at", Add: true},
	},
	Tables: resource.Tables{Org: "removed_member"},
	// The rows outlive the account; otherwise deleting it would be a way back in. They hold only keyed hashes.
	PersonRows: []resource.PersonRows{{Table: "removed_member", Where: `person = $1`, Export: "org removed_at"}},
	Export:     []resource.Part{{Name: "removed-members", Path: "/removed-members"}},
	ToDo: []resource.Reminder{
		{Part: "removed-members", Text: "Before you add a sign-in provider, take the people of removed-members.jsonl (%d) out of its groups."},
	},
}, {
	Name:    "role",
	Subject: "roles",
	Routes:  "org/roles",
	Actions: "role.create role.delete role.update",
	Decisions: []decision.Rule{
		{Table: "role", Key: "name", Follow: "permissions", Deleted: decision.Forget, Before: keepPermissionsUnlessLowered},
	},
	Tables: resource.Tables{Org: "role"},
	Export: []resource.Part{{Name: "roles", Path: "/roles"}},
	Import: []resource.Step{
		{Part: "roles", Phase: resource.Accounts, Name: "{name}", Restricts: true, Anonymous: true,
			When:  func(role resource.Object) bool { return !role.Is("builtin") },
			Apply: resource.Send(http.MethodPut, "/roles/{name}", resource.As[client.NewRole])},
	},
	Config: []resource.Section{{
		Name: "roles", Path: "/roles", Key: "name", Noun: "role", Phase: resource.Accounts, Permission: "role:write", Unordered: "permissions",
		Impact: roleImpact,
		When:   func(role resource.Object) bool { return !role.Is("builtin") },
	}},
}, {
	Name:    "team",
	Subject: "teams",
	Routes:  "org/teams",
	Views:   "org/teams/*/members",
	Actions: "team.create team.delete team.members team.update",
	Decisions: []decision.Rule{
		{Table: "team", Key: "id", Follow: "role", Restrict: "limited", Deleted: decision.Forget, Before: records.KeepRoleUnlessLowered},
		{Table: "team_member", Key: "team person"},
	},
	Tables: resource.Tables{Org: "team team_member"},
	References: []resource.Reference{
		{Column: "team.role", To: "role"},
		{Column: "team_member.team", To: "team"},
	},
	PersonRows: []resource.PersonRows{{Table: "team_member", Where: `person = $1`, Export: "org team"}},
	Export:     []resource.Part{{Name: "teams", Path: "/teams", Detail: "/teams/{id}"}},
	Import: []resource.Step{
		{Part: "teams", Phase: resource.Accounts, Name: "{id}", Anonymous: true,
			Apply: resource.Send(http.MethodPut, "/teams/{id}", resource.As[client.TeamGives])},
	},
}, {
	Name:    "service account",
	Subject: "service accounts",
	Routes:  "org/services",
	Actions: "service.delete service.disable service.enable", // package forwarding has service.create and service.update too
	Decisions: []decision.Rule{
		{Table: "service_account", Key: "id", Follow: "role", Restrict: "disabled limited", Deleted: decision.Disable, Noun: "service account",
			Before: records.KeepRoleUnlessLowered},
	},
	Tables: resource.Tables{Org: "service_account"},
	References: []resource.Reference{
		{Column: "service_account.role", To: "role"},
	},
	Export: []resource.Part{{Name: "service-accounts", Path: "/services", Detail: "/services/{id}"}},
	Import: []resource.Step{
		{Part: "service-accounts", Phase: resource.Accounts, Name: "{id}", Anonymous: true,
			Apply: resource.Send(http.MethodPut, "/services/{id}", resource.As[client.ServiceGives])},
		{Part: "service-accounts", Phase: resource.Restrictions, Name: "{id}", Label: resource.Uncounted, Anonymous: true,
			Restricts: true, When: resource.Being("disabled"),
			Apply: resource.Restrict("/services/{id}", "disabled", true)},
	},
}, {
	Name:    "support access",
	Subject: "support access",
	Routes:  "org/support",
	Actions: "support.ask support.end",
	Opens:   []resource.Opening{{Kind: "support-access", Actions: "support.grant", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "support_access", Key: "id", Follow: "ended_at", Until: "expires_at"},
	},
	Tables: resource.Tables{Org: "support_access"},
	PersonRows: []resource.PersonRows{
		{Table: "support_access", Where: `person = $1`, Export: "org reason asked_at granted_at ended_at"},
	},
	Export: []resource.Part{{Name: "support", Path: "/support", NoStep: true}},
}}

// isRestrictedFromProvider is IsRestricted for an exported member who signs in through a provider.
func isRestrictedFromProvider(member resource.Object) bool {
	terms := member.Child("single_sign_on")
	isRestricted := member.Is("disabled") || member.Text("state") == records.MemberAccountDisabled || member.Is("limited")
	return member.Has("single_sign_on") && (isRestricted || terms.Has("role_limit") || terms.Has("end"))
}

// Ways returns how containment stops support access.
func (r *Service) Ways() containment.Ways {
	return containment.Ways{"support-access": {Open: r.SupportOpen, Cancel: r.EndSupport}}
}

func keepPermissionsUnlessLowered(_ context.Context, _ *store.Tx, c *decision.Change) error {
	records.KeepPermissionsUnlessLowered(c, false)
	return nil
}
