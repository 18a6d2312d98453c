package transfer

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/client"
)

// parentField is added to each line of a nested part. It names what the line belongs to.
const parentField = "of"

// A part is what one route of the API answers. In an export, it is a file with one JSON object per line.
type part struct {
	name   string
	path   string   // below the organisation
	parent string   // the part whose lines fill the placeholders of path
	detail string   // the path of one item, if the list leaves out some of its fields
	needs  []string // a line without any of these fields says nothing, and is left out

	profile  string // of the organisations that have it; "": all
	optional bool   // the API answers 404 until it is set, as it may for any nested part

	// read gives the lines, if the API does not have all of them.
	read func(ctx context.Context, x *export, write func(object) error) error
}

func (p part) file() string { return p.name + ".jsonl" }

// parts is what an export has, each after its parent.
var parts = []part{
	{name: "organisation", path: ""},
	{name: "brand", path: "/brand", needs: []string{"colour", "logo"}},
	{name: "limits", path: "/limits"},
	{name: "limits-of-devices", path: "/kinds/devices/limits"},
	{name: "limits-of-gateways", path: "/kinds/gateways/limits"},
	{name: "limits-of-applications", path: "/kinds/applications/limits"},
	{name: "network", path: "/network"},
	{name: "connection-policies", path: "/policies"},
	{name: "topic-rules", path: "/rules", profile: "plain", needs: []string{"rules"}},
	{name: "client-id-rule", path: "/rules/client-ids"},
	{name: "recording", path: "/recording"},
	{name: "certificate-recovery", path: "/recovery"},
	{name: "tunnel-policy", path: "/tunnel-policy"},
	{name: "usage", path: "/history?over=month"},

	{name: "roles", path: "/roles"},
	{name: "members", path: "/members", detail: "/members/{person}", read: readMembers},
	{name: "invitations", path: "/invitations"},
	{name: "teams", path: "/teams", detail: "/teams/{id}"},
	{name: "service-accounts", path: "/services", detail: "/services/{id}"},
	{name: "api-keys", path: "/apps", detail: "/apps/{key}"},
	{name: "users", path: "/users", detail: "/users/{name}"},
	{name: "credentials", path: "/credentials"},
	{name: "issuers", path: "/issuers"},
	{name: "sign-in-apps", path: "/sign-in-apps"},
	{name: "sign-in-providers", path: "/sign-in-providers"},
	{name: "authorities", path: "/authorities"},
	{name: "server-certificates", path: "/server-certificates"},
	{name: "enrolments", path: "/enrolments"},
	{name: "enrolment-devices", parent: "enrolments", path: "/enrolments/{id}/devices"},
	{name: "locks", path: "/locks"},
	{name: "support", path: "/support"},

	{name: "types", path: "/types"},
	{name: "type-channels", parent: "types", path: "/types/{id}/channels"},
	{name: "type-commands", parent: "types", path: "/types/{id}/commands", needs: []string{"declaration"}},
	{name: "type-defaults", parent: "types", path: "/types/{id}/desired-state", needs: []string{"desired"}},
	{name: "type-limits", parent: "types", path: "/types/{id}/limits", needs: []string{"set"}},
	{name: "type-schemas", parent: "types", path: "/types/{id}/schema", needs: []string{"schema"}},
	{name: "groups", path: "/groups"},
	{name: "group-devices", parent: "groups", path: "/groups/{id}/devices"},
	{name: "group-defaults", parent: "groups", path: "/groups/{id}/desired-state", needs: []string{"desired"}},
	{name: "devices", path: "/devices?limit=1000"},
	{name: "device-certificates", parent: "devices", path: "/devices/{type}/{id}/certificates"},
	{name: "device-connections", parent: "devices", path: "/devices/{type}/{id}/connection", needs: []string{"log"}},
	{name: "device-states", parent: "devices", path: "/devices/{type}/{id}/desired-state", needs: []string{"own", "reported"}},
	{name: "device-diagnostics", parent: "devices", path: "/devices/{type}/{id}/diagnostics", needs: []string{"error_codes", "log"}},
	{name: "device-locations", parent: "devices", path: "/devices/{type}/{id}/location"},
	{name: "device-management", parent: "devices", path: "/devices/{type}/{id}/management", needs: []string{"supports", "firmware"}},
	{name: "device-software", parent: "devices", path: "/devices/{type}/{id}/software"},
	{name: "device-interface-states", parent: "devices", path: "/devices/{type}/{id}/states"},
	{name: "interfaces", path: "/interface-definitions"},

	{name: "commands", path: "/commands"},
	{name: "action-bundles", path: "/action-bundles"},
	{name: "requests", path: "/requests"},
	{name: "request-devices", parent: "requests", path: "/requests/{id}/devices"},
	{name: "device-jobs", path: "/device-jobs"},
	{name: "channels", path: "/channels?limit=1000"},
	{name: "retained", path: "/retained?limit=1000", detail: "/retained/message?topic={topic}"},
	{name: "dashboards", path: "/dashboards"},
	{name: "dashboard-links", parent: "dashboards", path: "/dashboards/{id}/links"},
	{name: "alarm-rules", path: "/alarm-rules"},
	{name: "alarms", path: "/alarms?all=true"},
	{name: "alerts", path: "/alerts"},
	{name: "alert-emails", path: "/alert-emails", needs: []string{"emails"}},
	{name: "webhooks", path: "/webhooks"},
	{name: "webhook-deliveries", parent: "webhooks", path: "/webhooks/{id}/deliveries"},
	{name: "routes", path: "/routes", detail: "/routes/{name}"},
	{name: "route-failures", parent: "routes", path: "/routes/{name}/failed"},
	{name: "bridges", path: "/bridges"},

	{name: "artifacts", path: "/artifacts"},
	{name: "artifact-retention", path: "/artifact-retention"},
	{name: "artifact-tokens", path: "/artifact-tokens"},
	{name: "artifact-downloads", path: "/artifact-downloads"},
	{name: "artifact-signatures", path: "/artifact-proof", optional: true},
	{name: "rollouts", path: "/rollouts"},
	{name: "rollout-devices", parent: "rollouts", path: "/rollouts/{id}/devices"},
	{name: "edge-devices", path: "/edge"},
	{name: "edge-variables", parent: "devices", path: "/edge/{type}:{id}/variables", needs: []string{"values", "manual"}},
	{name: "edge-versions", parent: "edge-devices", path: "/edge/{device}/versions", detail: "/edge/{device}/versions/{number}"},
	{name: "edge-fleets", path: "/edge-fleets"},
	{name: "edge-fleet-devices", parent: "edge-fleets", path: "/edge-fleets/{name}/devices"},
	{name: "edge-fleet-revisions", parent: "edge-fleets", path: "/edge-fleets/{name}/revisions", detail: "/edge-fleets/{name}/revisions/{number}"},
	{name: "tunnels", path: "/tunnels"},

	{name: "watson-services", read: readWatsonServices},
	{name: "watson-connectors", read: readWatsonConnectors},
	{name: "watson-actions", read: readWatsonActions},
	{name: "watson-event-cache", read: readWatsonEventCache},
	{name: "watson-types", read: readWatsonTypes},
	{name: "watson-groups", read: readWatsonGroups},
	{name: "watson-devices", read: readWatsonDevices},

	{name: secretsLeftOut, read: readLeftOut}, // it has no lines before writeSecrets
}

// omissions is Manifest.LeftOut.
var omissions = []string{
	"people's passwords, second factors and private dashboards",
	"private keys, and secrets for other systems",
	"the server's own locks and limits",
	"incidents",
	"sessions and queued messages",
	"retained messages below $",
	"unfinished uploads",
	"traces and recent refusals",
	"Watson's last events, daily usage, states of things, and active versions that differ from their drafts",
}

func partNamed(name string) part {
	return parts[slices.IndexFunc(parts, func(p part) bool { return p.name == name })]
}

// eachItem calls fn with each item of a list, on all its pages, or with the answer if that is no list.
func eachItem(ctx context.Context, api *client.Client, path string, fn func(object) error) error {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	for next := path; ; {
		var page object
		if err := api.Do(ctx, http.MethodGet, next, nil, &page); err != nil {
			return err
		}
		if page["items"] == nil {
			return fn(page)
		}
		items, err := page.list("items")
		if err != nil {
			return err
		}
		for _, item := range items {
			if err := fn(item); err != nil {
				return err
			}
		}
		if !page.has("next") {
			return nil
		}
		next = path + separator + "after=" + url.QueryEscape(page.text("next"))
	}
}

// statusOf returns the status with which the API has refused a request, or 0.
func statusOf(err error) int {
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return refusal.Status
	}
	return 0
}
