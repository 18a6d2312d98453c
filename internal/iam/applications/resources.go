package applications

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "API key",
	Subject: "API keys",
	Routes:  "org/apps watson/authorization/apikeys",
	Actions: `application.delete application.disable application.enable application.expiry application.restore
		application.retire application.revoke application.rights`,
	Opens: []resource.Opening{
		{Kind: "application", Actions: "application.create application.rotate", Containment: resource.OwnSteps},
	},
	Decisions: []decision.Rule{
		{Table: "application", Key: "key", Follow: decision.Token + " role permissions maker_kind maker", Restrict: "disabled limited",
			Deleted: decision.Disable, Noun: "API key", Before: keepUnlessLowered},
	},
	Tables: resource.Tables{Org: "application"},
	References: []resource.Reference{
		{Column: "application.role", To: "role"},
	},
	PersonRows: []resource.PersonRows{
		{Table: "application", Where: `maker = $1`, Export: "org created_at"}, // while there is one, the account cannot be deleted
	},
	Export: []resource.Part{{Name: "api-keys", Path: "/apps", Detail: "/apps/{key}"}},
	Import: []resource.Step{{Part: "api-keys", Phase: resource.Accounts, Label: "API keys", Builtin: true}},
	ToDo:   []resource.Reminder{{Part: "api-keys", Text: "Give the applications the new tokens of their API keys (%d)."}},
}, {
	Name:    "bridge",
	Subject: "bridges",
	Routes:  "org/bridges",
	Actions: "bridge.delete bridge.disable bridge.sync",
	Opens:   []resource.Opening{{Kind: "bridge", Actions: "bridge.create bridge.enable bridge.update", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "bridge", Key: "name key", Restrict: "disabled",
			Deleted: decision.Disable, Noun: "bridge", Label: "name"},
	},
	Tables: resource.Tables{Org: "bridge"},
	References: []resource.Reference{
		{Column: "bridge.settings", Field: "routes", To: resource.ToDevice, Uses: bridgeUses, Harmless: "a bridge has the rights of its key"},
	},
	Export: []resource.Part{{Name: "bridges", Path: "/bridges"}},
	ToDo: []resource.Reminder{
		{Part: "bridges", Text: "Create the bridges of bridges.jsonl (%d) with their passwords: keepmq bridge create"},
	},
	Config: bridgeSections,
}, {
	Name:    "monitor",
	Subject: "monitoring",
	Routes:  "/monitors /metrics /healthz /readyz watson/service-status",
	Actions: "monitor.delete",
	Opens:   []resource.Opening{{Kind: "monitor", Actions: "monitor.create", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "monitor", OfServer: true, Key: "name", Follow: "hash"},
	},
	Tables:   resource.Tables{Server: "monitor"},
	NoExport: resource.OfServer,
}}

// Ways returns how containment stops bridges and monitors.
func (r *Service) Ways() containment.Ways {
	bridgeOpen := containment.Query(`SELECT NOT disabled FROM bridge WHERE org = $1 AND name = $2`)
	monitorOpen := containment.Query(`SELECT TRUE FROM monitor WHERE $1 = '' AND name = $2`)
	return containment.Ways{
		"bridge":  {Open: bridgeOpen, SetDisabled: r.SetBridgeDisabled},
		"monitor": {Open: monitorOpen, Cancel: r.deleteMonitor},
	}
}

func (r *Service) deleteMonitor(ctx context.Context, a iam.Actor, _ auth.OrgID, name string) error {
	return r.DeleteMonitor(ctx, a, name)
}

func keepUnlessLowered(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	records.KeepPermissionsUnlessLowered(c, true)
	return records.KeepRoleUnlessLowered(ctx, tx, c)
}
