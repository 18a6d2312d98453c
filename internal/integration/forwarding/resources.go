package forwarding

import (
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of the data that this package stores.
var Resources = []resource.Resource{{
	Name:    "Watson's actions and connectors",
	Routes:  "watson/actions watson/historianconnectors watson/s2s",
	Actions: "action.delete connector.delete",
	Opens: []resource.Opening{
		{Kind: "action", Actions: "action.create action.update", Containment: resource.Stop},
		{Kind: "connector", Actions: "connector.create connector.update", Containment: resource.Stop},
		{Kind: "connector-service", Actions: "service.create service.update", Containment: resource.Stop},
	},
	Decisions: []decision.Rule{
		{Table: "outlet", Key: "id", Restrict: "!enabled", Deleted: decision.Disable, Noun: "action or connector"},
	},
	Tables: resource.Tables{Org: "outlet"},
	References: []resource.Reference{
		{Column: "outlet.body", Field: "instanceId", To: resource.ToDevice, Uses: triggerUses, Harmless: "an action is the whole organisation's"},
	},
	Export: []resource.Part{
		{Name: "watson-services"},
		{Name: "watson-connectors"},
		{Name: "watson-actions"},
	},
	ToDo: []resource.Reminder{
		{Part: "watson-services",
			Text: "Create Watson's services of watson-services.jsonl (%d) with their credentials: POST /api/v0002/s2s/services"},
		{Part: "watson-connectors", Text: "Create Watson's connectors of watson-connectors.jsonl (%d): POST /api/v0002/historianconnectors"},
		{Part: "watson-actions", Text: "Create Watson's actions of watson-actions.jsonl (%d) with their requests: POST /api/v0002/actions"},
	},
}}

// Ways returns how containment stops actions and connectors.
func (s *Service) Ways() containment.Ways {
	const loss = "the messages that wait for it"
	enabled := containment.Query(`SELECT enabled FROM outlet WHERE org = $1 AND id = $2`)
	return containment.Ways{
		anAction:   {Open: enabled, SetDisabled: s.setActionDisabled, Loss: loss},
		aConnector: {Open: enabled, SetDisabled: s.setConnectorDisabled, Loss: loss},
		// Whoever changes a service's address redirects the connectors of others.
		exposure.ConnectorService: {
			Open:   enabled,
			Review: true,
			Users:  `SELECT kind || ':' || id FROM outlet WHERE org = $1 AND parent = $2 ORDER BY id`,
		},
	}
}

func (s *Service) setActionDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	var x Action
	return s.toggle(ctx, a, org, id, &x, func() { x.Enabled = !disabled })
}

func (s *Service) setConnectorDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	var x Connector
	return s.toggle(ctx, a, org, id, &x, func() { x.Enabled = !disabled })
}

// toggle is update without its checks, because a definition that would be refused today must be stoppable too.
func (s *Service) toggle(ctx context.Context, a iam.Actor, org auth.OrgID, id string, r record, change func()) error {
	return s.change(ctx, a, org, "update", r, func(ctx context.Context, tx work) error {
		if err := read(ctx, tx, id, r); err != nil {
			return err
		}
		change()
		r.item().by(a, s.now())
		tx.anySize = true
		return write(ctx, tx, r)
	})
}

// triggerUses returns the devices that the triggers of actions name.
func triggerUses(ctx context.Context, tx *store.Tx, org auth.OrgID) (all []resource.Use, _ error) {
	bodies, err := store.Column[[]byte](ctx, tx, `SELECT body FROM outlet WHERE org = $1 AND kind = $2`, org, anAction)
	if err != nil {
		return nil, err
	}
	for _, body := range bodies {
		var a Action
		if json.Unmarshal(body, &a) != nil {
			continue // a damaged action sends nothing
		}
		for _, t := range a.Triggers {
			use := resource.Use{Dependent: resource.Dependent{Noun: "action", Name: a.Name, Read: "bridge:read", Sends: true}, Target: t.Instance}
			if t.Type != "*" {
				use.Target = t.Type + ":" + t.Instance
			}
			all = append(all, use)
		}
	}
	return all, nil
}
