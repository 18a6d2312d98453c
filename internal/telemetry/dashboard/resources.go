package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "dashboard",
	Subject: "dashboards",
	Routes:  "org/dashboards",
	Views:   "org/dashboards/*/data org/dashboards/*/sharing",
	Actions: "dashboard.create dashboard.delete dashboard.update",
	Decisions: []decision.Rule{
		{Table: "dashboard", Key: "id", Follow: "audience person", Deleted: decision.Forget, Before: dropUnknownOwner},
		{Table: "dashboard_group", Key: "dashboard group_id", Parents: []decision.Parent{
			{Table: "dashboard", Key: "id", Columns: "dashboard", Returns: true},
			{Table: "resource_group", Key: "id", Columns: "group_id", Returns: true},
		}},
	},
	Tables: resource.Tables{Org: "dashboard dashboard_group"},
	References: []resource.Reference{
		{Column: "dashboard_group.group_id", To: "resource group"},
		sourceReference("device", resource.ToDevice, func(s PanelSource) []string { return []string{s.Device} }),
		sourceReference("where", resource.ToDevice, func(s PanelSource) []string { return resource.DevicesInCondition(s.Where) }),
		sourceReference("type", resource.ToType, func(s PanelSource) []string { return []string{s.Type} }),
		sourceReference("group", resource.ToGroup, func(s PanelSource) []string { return []string{s.Group} }),
		sourceReference("channel", resource.ToChannel, func(s PanelSource) []string { return []string{s.Channel} }),
	},
	PersonRows: []resource.PersonRows{{Table: "dashboard", Where: `person = $1`, Export: "org name content created_at"}},
	Export:     []resource.Part{{Name: "dashboards", Path: "/dashboards"}},
	Import: []resource.Step{
		{Part: "dashboards", Phase: resource.Data, Name: "{definition.name}", Creates: true, Anonymous: true,
			Apply: resource.Send(http.MethodPost, "/dashboards", func(line resource.Object) resource.Object {
				return line.Child("definition").With("sharing", line.Child("sharing"))
			})},
	},
	Config: []resource.Section{
		{Name: "dashboards", Path: "/dashboards", Key: "name", Noun: "dashboard", Phase: resource.Rules, Permission: "type:write",
			Renamable: true, Impact: deletionImpact,
			When: func(d resource.Object) bool { return d.Child("sharing").Text("audience") != Private },
			Read: func(_ context.Context, _ resource.API, d resource.Object) (resource.Object, error) {
				return d.Child("definition"), nil
			},
			Defaults: resource.ObjectOf(map[string]any{"range": "24h"})},
		{Name: "sharing", Parent: "dashboards", Path: "/sharing", Permission: "type:write", Unordered: "groups", Check: refusePrivate,
			Defaults: resource.ObjectOf(map[string]any{"audience": Org})},
	},
}, {
	Name:    "dashboard link",
	Routes:  "org/dashboards/*/links",
	Actions: "dashboard_link.revoke",
	Opens:   []resource.Opening{{Kind: "dashboard-link", Actions: "dashboard_link.create dashboard_link.update", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "dashboard_link", Key: "id", Follow: "hash maker_kind maker verified provider created_at", Until: "expires_at"},
	},
	Tables: resource.Tables{Org: "dashboard_link"},
	References: []resource.Reference{
		{Column: "dashboard_link.group_id", To: "resource group"},
		{Column: "dashboard_link.device", To: "device"},
		{Column: "dashboard_link.dashboard", To: resource.ToDevice, Uses: openLinkUses, Harmless: "a link shows no more than its reach"},
	},
	DeviceRows: []resource.DeviceRows{{Table: "dashboard_link", Erase: eraseLinks}},
	PersonRows: []resource.PersonRows{
		{Table: "dashboard_link", Where: `maker = $1`, Export: "org created_at expires_at",
			Erase: `DELETE FROM dashboard_link`},
	},
	Export: []resource.Part{{Name: "dashboard-links", Parent: "dashboards", Path: "/dashboards/{id}/links"}},
	ToDo: []resource.Reminder{
		{Part: "dashboard-links", Text: "Make the links of dashboards (%d) again: keepmq dashboard link"},
	},
}, {
	Name:       "meter exchange",
	Subject:    "dashboards",
	Routes:     "org/meter-exchanges",
	Actions:    "meter_exchange.create meter_exchange.delete",
	Tables:     resource.Tables{Org: "meter_exchange", Large: map[string]string{"meter_exchange": "id"}},
	DeviceRows: []resource.DeviceRows{{Table: "meter_exchange", Note: "setAsideExchanges erases them"}},
	Export:     []resource.Part{{Name: "meter-exchanges", Path: "/meter-exchanges?limit=1000"}},
	Import: []resource.Step{
		{Part: "meter-exchanges", Phase: resource.Rules, Name: "{device} {channel} {time}", Creates: true, Parallel: true, Anonymous: true,
			Apply: resource.Send(http.MethodPost, "/meter-exchanges", resource.Fields("device", "channel", "time", "old_reading", "new_reading"))},
	},
}}

// deletionImpact names the links that end with a dashboard.
func deletionImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if c.After != nil {
		return nil, nil
	}
	var names []string
	err := api.List(ctx, "/dashboards/"+c.ID+"/links", func(link resource.Object) error {
		names = append(names, safetext.Quote(cmp.Or(link.Text("name"), link.Text("id"))))
		return nil
	})
	var all resource.Sentences
	all.Add(int64(len(names)), "link", "%s would end for good: %s. To rename the dashboard instead, give it renamed_from.", strings.Join(names, ", "))
	return all, err
}

func refusePrivate(sharing resource.Object) error {
	if sharing.Text("audience") == Private {
		return errs.E(errs.Invalid, "audience must be org or groups; a private dashboard belongs to a person, not to a file")
	}
	return nil
}

func eraseLinks(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	const q = `DELETE FROM dashboard_link WHERE org = $1 AND device = $2 AND created_at < $3`
	return store.Exec(ctx, tx, q, d.Org, d.Name(), d.Until)
}

// Ways returns how containment stops links.
func (s *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT TRUE FROM dashboard_link WHERE org = $1 AND id = $2`)
	return containment.Ways{"dashboard-link": {Open: open, Cancel: s.WithdrawLink}}
}

// dropUnknownOwner leaves a dashboard without an owner if it was made private by somebody whom the backup lacks.
func dropUnknownOwner(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	_, err := records.ReadPerson(ctx, tx, c.Later.Text("person"))
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		c.Later["person"] = nil
		return nil
	}
	return err
}
