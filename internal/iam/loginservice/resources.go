package loginservice

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "login service",
	Subject: "identity providers",
	Routes:  "org/login-services",
	Actions: "login-service.delete login-service.test user.adopt",
	Opens: []resource.Opening{
		{Kind: "login-service", Actions: "login-service.create login-service.update", Containment: resource.Stop},
		{Kind: "adopted-users", Actions: "login-service.adoption", Containment: resource.Review},
	},
	Decisions: []decision.Rule{
		{Table: "login_service", Key: "name", Identity: "uid", Restrict: "disabled",
			Deleted: decision.Disable, Noun: "login service", Label: "name"},
	},
	Tables:     resource.Tables{Org: "login_client login_service", Large: map[string]string{"login_client": "name"}},
	DeviceRows: []resource.DeviceRows{{Table: "login_client", Erase: eraseClient}},
	Export: []resource.Part{
		{Name: "login-services", Path: "/login-services"},
		{Name: "login-clients", Parent: "login-services", Path: "/login-services/{name}/clients"},
	},
	ToDo: []resource.Reminder{
		{Part: "login-services", Text: "Create the login service of login-services.jsonl (%d) with its secrets: keepmq login-service create"},
		{Part: "login-clients", Text: "Of the clients of login-clients.jsonl (%d), those that are named like a device cannot use " +
			"the login service here, because imported devices have tokens: keepmq manual client-sign-in"},
	},
	Config: []resource.Section{{
		Name: "login_services", Path: "/login-services", Key: "name", Noun: "login service",
		Phase: resource.Rules, Permission: "issuer:write",
		Secrets: "headers body", Addresses: "url", Omit: "disabled", // so that a file does not undo a containment
		Defaults: resource.ObjectOf(map[string]any{"method": http.MethodPost}),
		Impact:   impact,
	}},
}}

// eraseClient forgets the logins under the name of an erased device.
func eraseClient(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	return store.Exec(ctx, tx, deleteClient+` AND login_at < $3`, d.Org, d.ID, d.Until)
}

func impact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if c.Before == nil {
		return nil, nil
	}
	var service struct{ Dependent int64 }
	err := api.Call(ctx, http.MethodGet, c.Before.Path("/login-services/{name}"), nil, &service)
	var all resource.Sentences
	if c.After == nil {
		all.Add(service.Dependent, "client", "%s could not log in any more.")
	} else {
		all.Add(service.Dependent, "client", "%s would have to log in again.")
	}
	return all, err
}

// Ways returns how containment stops login services.
func (r *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT NOT disabled FROM login_service WHERE org = $1 AND name = $2`)
	setDisabled := func(ctx context.Context, a iam.Actor, org auth.OrgID, name string, disabled bool) error {
		return r.Update(ctx, a, org, name, Change{Disabled: &disabled})
	}
	return containment.Ways{"login-service": {Open: open, SetDisabled: setDisabled}}
}
