package dashboard

import (
	"cmp"
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// sourceReference declares a field of PanelSource. A report depends on all that the panels of its dashboard show.
func sourceReference(field, to string, targets func(PanelSource) []string) resource.Reference {
	uses := func(ctx context.Context, tx *store.Tx, org auth.OrgID) (all []resource.Use, err error) {
		dashboards, err := readDashboards(ctx, tx, org, `TRUE`)
		if err != nil {
			return nil, err
		}
		for _, d := range dashboards {
			for _, panel := range d.Definition.Panels {
				for _, source := range panel.Sources {
					source.Type = cmp.Or(source.Type, d.Definition.Type)
					use := resource.Use{Dashboard: d.ID, Type: source.Type}
					if typ, _, isNamed := strings.Cut(source.Device, ":"); isNamed {
						use.Type = typ
					}
					for _, use.Target = range targets(source) {
						all = append(all, use)
					}
				}
			}
		}
		return all, nil
	}
	return resource.Reference{Column: "dashboard.content", Field: field, To: to, Uses: uses, Harmless: "a panel shows what its viewer may see"}
}

// openLinkUses returns the devices that the links without a group or a device show by name. Such a link shows all customers' periods.
func openLinkUses(ctx context.Context, tx *store.Tx, org auth.OrgID) (all []resource.Use, _ error) {
	dashboards, err := readDashboards(ctx, tx, org, withOpenLink)
	if err != nil {
		return nil, err
	}
	for _, d := range dashboards {
		dependent := resource.Dependent{Noun: "linked dashboard", Name: d.Definition.Name, Section: "dashboards", Read: "type:write", Sends: true}
		for _, panel := range d.Definition.Panels {
			for _, source := range panel.Sources {
				if source.Group != "" {
					continue // it shows only that group's periods
				}
				for _, device := range append(resource.DevicesInCondition(source.Where), source.Device) {
					all = append(all, resource.Use{Dependent: dependent, Target: device})
				}
			}
		}
	}
	return all, nil
}

// removal describes the deletion of d.
func (d Dashboard) removal(org auth.OrgID) resource.Removal {
	return resource.Removal{Org: org, Kind: resource.ToDashboard, Names: []string{d.ID}, Label: "dashboard " + safetext.Quote(d.Definition.Name)}
}
