package users

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "MQTT user",
	Subject: "MQTT users",
	Routes:  "org/users /server/default-org /cloudmqtt/api/user",
	Actions: `server.default-org user.certificate-optional user.certificate-required user.clients user.delete user.disable
		user.enable user.expiry user.metadata user.provision user.restore user.retire user.revoke user.role user.rules
		user.upgrade`,
	Opens: []resource.Opening{{Kind: "user", Actions: "user.create user.rotate", Containment: resource.OwnSteps}},
	Decisions: []decision.Rule{
		{Table: "mqtt_user", Key: "name", Identity: "uid", Follow: decision.Token + " imported role rules default_rules",
			Restrict: "disabled require_certificate", Deleted: decision.Disable, Noun: "MQTT user"},
	},
	Tables: resource.Tables{Org: "mqtt_client mqtt_user"},
	References: []resource.Reference{
		{Column: "mqtt_user.role", Harmless: "it is one of the fixed roles of a home"},
	},
	DeviceRows: []resource.DeviceRows{{Table: "mqtt_client", Note: "the client id is an MQTT user's"}},
	Export:     []resource.Part{{Name: "users", Path: "/users", Detail: "/users/{name}"}},
	Import: []resource.Step{
		{Part: "users", Phase: resource.Accounts, Label: "MQTT users", Name: "{name}", Creates: true, Parallel: true, Anonymous: true,
			Apply: importUser},
		// A new user without rules may use every topic, if the organisation has no rules either. This user could use no topic.
		{Part: "users", Phase: resource.Accounts, Label: resource.Uncounted, Name: "{name}", Parallel: true, Anonymous: true, Restricts: true,
			When:  func(user resource.Object) bool { return !user.Has("rules") && !user.Has("role") },
			Apply: resource.Restrict("/users/{name}", "rules", []resource.Object{})},
		{Part: "users", Phase: resource.Restrictions, Name: "{name}", Label: resource.Uncounted, Anonymous: true,
			Restricts: true, When: resource.Being("disabled"),
			Apply: resource.Restrict("/users/{name}", "disabled", true)},
	},
}, {
	Name:    "topic rules",
	Subject: "MQTT users",
	Routes:  "org/rules /cloudmqtt/api/acl",
	Actions: "org.any-client-id org.rules",
	Export: []resource.Part{
		{Name: "topic-rules", Path: "/rules", Needs: []string{"rules"}},
		{Name: "client-id-rule", Path: "/rules/client-ids"},
	},
	Import: []resource.Step{
		{Part: "topic-rules", Phase: resource.Settings, Label: resource.Uncounted, Anonymous: true, Restricts: true,
			Apply: resource.Send(http.MethodPatch, "/rules", resource.As[client.Rules])},
		{Part: "client-id-rule", Phase: resource.Settings, Label: resource.Uncounted, Anonymous: true, Restricts: true,
			When:  resource.Being("any"),
			Apply: resource.Send(http.MethodPut, "/rules/client-ids", resource.As[client.ClientIDRule])},
	},
	Config: []resource.Section{
		{Name: "topic_rules", Path: "/rules", Value: "rules", Phase: resource.Rules, Permission: "rule:write",
			Impact: ruleImpact("/rules/client-ids", "any")},
		{Name: "any_client_id", Path: "/rules/client-ids", Value: "any", Phase: resource.Rules, Permission: "rule:write",
			Impact: ruleImpact("/rules", "rules")},
	},
}}

func importUser(ctx context.Context, im resource.Importer, user resource.Object) error {
	request := resource.As[client.NewUser](user)
	if !user.Has("clients") {
		request = request.With("clients", []string{}) // or its name would become one
	}
	if im.Target().Anonymised {
		delete(request, "metadata")
	}
	if user.Is("default_rules") {
		request = request.With("rules", []resource.Object{})
	}
	var made resource.Object
	if err := im.Call(ctx, http.MethodPost, "/users", request, &made); err != nil {
		return err
	}
	credential := resource.Credential{Kind: "MQTT user", Name: user.Text("name"), Login: made.Text("username"), Secret: made.Text("password")}
	return im.HandOver(user.Name("user:{name}"), credential)
}
