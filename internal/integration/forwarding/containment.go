package forwarding

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Ways returns how containment stops actions and connectors.
func (s *Service) Ways() map[string]incident.Way {
	const loss = "the messages that wait for it"
	enabled := incident.Query(`SELECT enabled FROM outlet WHERE org = $1 AND id = $2`)
	return map[string]incident.Way{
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

// toggle is update without its checks, since what would be refused today must be stoppable too.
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
