package dashboard

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:       "dashboard",
	Subject:    "dashboards",
	Routes:     "org/dashboards",
	Views:      "org/dashboards/*/data",
	Actions:    "dashboard.create dashboard.delete dashboard.update",
	Tables:     resource.Tables{Org: "dashboard dashboard_group"},
	PersonRows: []resource.PersonRows{{Table: "dashboard", Where: `person = $1`, Export: "org name content created_at"}},
	Export:     []resource.Part{{Name: "dashboards", Path: "/dashboards"}},
	Import: []resource.Step{
		{Part: "dashboards", Phase: resource.Data, Name: "{definition.name}", Creates: true, Anonymous: true,
			Apply: resource.Send(http.MethodPost, "/dashboards", func(line resource.Object) resource.Object {
				return line.Child("definition").With("sharing", line.Child("sharing"))
			})},
	},
}, {
	Name:       "dashboard link",
	Routes:     "org/dashboards/*/links",
	Actions:    "dashboard_link.revoke",
	Opens:      []resource.Opening{{Kind: "dashboard-link", Actions: "dashboard_link.create", Containment: resource.Stop}},
	Tables:     resource.Tables{Org: "dashboard_link"},
	DeviceRows: []resource.DeviceRows{{Table: "dashboard_link", Erase: eraseLinks}},
	PersonRows: []resource.PersonRows{
		{Table: "dashboard_link", Where: `maker = $1`, Export: "org created_at expires_at",
			Erase: `DELETE FROM dashboard_link`},
	},
	Export: []resource.Part{{Name: "dashboard-links", Parent: "dashboards", Path: "/dashboards/{id}/links"}},
	ToDo: []resource.Reminder{
		{Part: "dashboard-links", Text: "Make the links of dashboards (%d) again: keepmq dashboard link"},
	},
}}

func eraseLinks(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	const q = `DELETE FROM dashboard_link WHERE org = $1 AND device = $2 AND created_at < $3`
	return store.Exec(ctx, tx, q, d.Org, d.Name(), d.Until)
}

// Ways returns how containment stops links.
func (s *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT TRUE FROM dashboard_link WHERE org = $1 AND id = $2`)
	return containment.Ways{"dashboard-link": {Open: open, Cancel: s.WithdrawLink}}
}
