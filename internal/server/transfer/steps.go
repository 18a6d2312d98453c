package transfer

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/keepmq/keepmq/client"
)

// steps returns all steps, each after those that it refers to.
func (im *importer) steps() []step {
	return slices.Concat(im.settingSteps(), im.fleetSteps(), im.accessSteps(), im.dataSteps(), im.lastSteps())
}

// send returns the apply of a step that makes one request for each line.
func (im *importer) send(method, path string, body func(object) object) func(context.Context, object) error {
	return func(ctx context.Context, line object) error {
		return im.call(ctx, method, line.path(path), body(line), nil)
	}
}

// restrict returns the apply of a step that takes something away. What was not imported needs no such change.
func (im *importer) restrict(path string, change object) func(context.Context, object) error {
	return func(ctx context.Context, line object) error {
		return unlessAbsent(im.call(ctx, http.MethodPatch, line.path(path), change, nil))
	}
}

// fields returns a body of some fields of a line.
func fields(names ...string) func(object) object {
	return func(line object) object { return line.only(names...) }
}

func having(field string) func(object) bool { return func(line object) bool { return line.has(field) } }

func being(field string) func(object) bool { return func(line object) bool { return line.is(field) } }

func (im *importer) settingSteps() []step {
	settings := []step{
		{part: "brand", apply: im.send(http.MethodPatch, "/brand", brandChange)},
		{part: "topic-rules", apply: im.send(http.MethodPatch, "/rules", as[client.Rules])},
		{part: "client-id-rule", when: being("any"), apply: im.send(http.MethodPut, "/rules/client-ids", as[client.ClientIDRule])},
		{part: "certificate-recovery", apply: im.send(http.MethodPut, "/recovery", as[client.Recovery])},
		{part: "tunnel-policy", apply: im.send(http.MethodPut, "/tunnel-policy", as[client.TunnelPolicy])},
	}
	for _, name := range []string{"limits", "limits-of-devices", "limits-of-gateways", "limits-of-applications"} {
		settings = append(settings, step{part: name, instead: func(ctx context.Context) error { return im.setLimits(ctx, name) }})
	}
	for i := range settings {
		settings[i].label, settings[i].anonymous = uncounted, true
		settings[i].restricts = settings[i].part != "brand"
	}
	return settings
}

func (im *importer) fleetSteps() []step {
	isGateway := func(device object) bool { return device.text("class") == "Gateway" }
	const device = "/devices/{type}/{id}"
	return []step{
		{part: "types", name: "{id}", anonymous: true, apply: im.createType},
		{part: "type-channels", anonymous: true, instead: im.setChannels},
		{part: "type-commands", name: "{id}", anonymous: true, restricts: true,
			apply: im.send(http.MethodPut, "/types/{id}/commands", fields("declaration"))},
		{part: "type-limits", name: "{id}", anonymous: true, restricts: true,
			apply: im.send(http.MethodPatch, "/types/{id}/limits", func(limit object) object {
				return object{limit.text("name"): limit["set"]}
			})},
		{part: "type-defaults", name: "{id}", apply: im.send(http.MethodPatch, "/types/{id}/desired-state", fields("desired"))},
		{part: "connection-policies", restricts: true, label: uncounted, apply: im.send(http.MethodPatch, "/policies", as[client.Policies])},

		{part: "devices", name: "{type}:{id}", creates: true, parallel: true, anonymous: true, when: isGateway, apply: im.createDevice},
		{part: "devices", name: "{type}:{id}", creates: true, parallel: true, anonymous: true, apply: im.createDevice,
			when: func(line object) bool { return !isGateway(line) }},
		{part: "device-locations", name: "{type}:{id}", parallel: true, apply: im.send(http.MethodPut, device+"/location", as[client.Place])},
		{part: "device-states", name: "{type}:{id}", parallel: true, when: having("own"),
			apply: im.send(http.MethodPatch, device+"/desired-state", func(state object) object { return object{"desired": state["own"]} })},

		{part: "groups", name: "{id}", creates: true, anonymous: true, apply: im.send(http.MethodPost, "/groups", as[client.NewGroup])},
		{part: "group-devices", name: "{id}", parallel: true, anonymous: true,
			apply: im.send(http.MethodPatch, "/groups/{id}/devices", func(line object) object {
				return object{}.with("add", []object{line.only("type", "id")})
			})},
		{part: "group-defaults", name: "{id}", apply: im.send(http.MethodPatch, "/groups/{id}/desired-state", fields("desired"))},
		{part: "interfaces", name: "{kind} {id}", creates: true, anonymous: true,
			apply: im.send(http.MethodPost, "/interface-definitions", as[client.InterfaceDefinition])},
		{part: "action-bundles", name: "{id}", anonymous: true,
			apply: im.send(http.MethodPut, "/action-bundles/{id}", fields("actions", "description", "version"))},

		{part: "edge-variables", name: "{device}", parallel: true, when: having("values"),
			apply: im.send(http.MethodPost, "/edge-variables", func(line object) object {
				return object{}.with("devices", []object{{"device": line["device"], "set": line["values"]}})
			})},
		{part: "edge-fleets", name: "{name}", creates: true, restricts: true, apply: im.createEdgeFleet},
		{part: "edge-versions", label: "edge configurations", restricts: true, instead: im.configureEdgeDevices},
	}
}

func (im *importer) accessSteps() []step {
	return []step{
		{part: "roles", name: "{name}", restricts: true, anonymous: true, when: func(role object) bool { return !role.is("builtin") },
			apply: im.send(http.MethodPut, "/roles/{name}", as[client.NewRole])},
		{part: "teams", name: "{id}", anonymous: true, apply: im.send(http.MethodPut, "/teams/{id}", as[client.TeamGives])},
		{part: "service-accounts", name: "{id}", anonymous: true, apply: im.send(http.MethodPut, "/services/{id}", as[client.ServiceGives])},
		{label: "API keys", instead: im.createAPIKeys},
		{label: "API keys", instead: im.disableOtherKeys},
		{part: "users", label: "MQTT users", name: "{name}", creates: true, parallel: true, anonymous: true, apply: im.createUser},
		// A new user without rules may use every topic, if the organisation has none either. This one could use none.
		{part: "users", label: uncounted, name: "{name}", parallel: true, anonymous: true, restricts: true,
			when:  func(user object) bool { return !user.has("rules") && !user.has("role") },
			apply: im.restrict("/users/{name}", object{}.with("rules", []object{}))},
		{label: "secrets", instead: im.importSecrets},
		{part: "sign-in-apps", name: "{id}", apply: im.send(http.MethodPut, "/sign-in-apps/{id}", as[client.SignInAppSettings])},
		// These two must not let anybody in yet, because an export lacks what they have revoked.
		{part: "issuers", name: "{name}", creates: true, apply: im.send(http.MethodPost, "/issuers", newIssuer)},
		{part: "authorities", name: "{name}", creates: true, apply: im.send(http.MethodPost, "/authorities",
			fields("certificate", "identity", "most", "name", "register_users", "types", "unchecked"))},
	}
}

func (im *importer) dataSteps() []step {
	hasOwnRetained := im.archive.organisation.text("profile") != "iot-2" // there they are the server's
	return []step{
		// Recording stays off for now, or it would take the retained messages for new readings.
		{part: "recording", label: uncounted, anonymous: true, restricts: true, apply: im.send(http.MethodPatch, "/recording", func(line object) object {
			return as[client.Recording](line).with("enabled", false)
		})},
		{label: "readings", anonymous: true, instead: im.importReadings},
		{part: "retained", label: "retained messages", name: "{topic}", parallel: true, anonymous: true,
			when:  func(message object) bool { return hasOwnRetained && !message.expired(time.Now()) },
			apply: im.send(http.MethodPost, "/retained/message", as[client.NewRetainedMessage])},
		{part: "artifacts", instead: im.pushArtifacts},
		{part: "artifact-retention", name: "{name}", apply: im.send(http.MethodPost, "/artifact-retention", as[client.RetentionRule])},
		{part: "dashboards", name: "{definition.name}", creates: true, anonymous: true,
			apply: im.send(http.MethodPost, "/dashboards", func(line object) object {
				return line.child("definition").with("sharing", line.child("sharing"))
			})},
	}
}

// lastSteps would have got in the way of the others.
func (im *importer) lastSteps() []step {
	disable := object{}.with("disabled", true)
	return []step{
		{part: "type-schemas", name: "{id}", anonymous: true, restricts: true,
			apply: im.send(http.MethodPut, "/types/{id}/schema", fields("events", "on_invalid", "schema"))},
		{part: "recording", label: uncounted, anonymous: true, apply: im.send(http.MethodPatch, "/recording", as[client.Recording])},
		{part: "alarm-rules", name: "{name}", creates: true, anonymous: true, apply: im.send(http.MethodPost, "/alarm-rules", newAlarmRule)},
		{part: "webhooks", name: "{name}", creates: true, when: hasWholeURL, apply: im.createWebhook},
		{part: "devices", name: "{type}:{id}", label: uncounted, parallel: true, anonymous: true, when: being("disabled"),
			restricts: true, apply: im.restrict("/devices/{type}/{id}", disable)},
		{part: "users", name: "{name}", label: uncounted, anonymous: true, when: being("disabled"),
			restricts: true, apply: im.restrict("/users/{name}", disable)},
		{part: "service-accounts", name: "{id}", label: uncounted, anonymous: true, when: being("disabled"),
			restricts: true, apply: im.restrict("/services/{id}", disable)},
		{part: "credentials", name: "{holder}", label: uncounted, parallel: true, restricts: true, when: having("expires"), apply: im.setExpiry},
		{part: "network", restricts: true, label: uncounted, apply: im.send(http.MethodPut, "/network", as[client.Network])},
		{part: "locks", restricts: true, instead: im.createLocks},
	}
}
