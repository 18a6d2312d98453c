package brokerlink

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
)

const eventSchemas rpc.Method[auth.OrgID, eventschema.Spec] = "control.event-schemas"

// EventSchemas implements broker.SchemaSource.
func (f *Front) EventSchemas(ctx context.Context, org auth.OrgID) (eventschema.Spec, error) {
	spec, _, err := askForConnected(ctx, f, eventSchemas, org)
	return spec, err
}

func (p *peer) eventSchemas(ctx context.Context, org auth.OrgID) (eventschema.Spec, error) {
	return p.hub.cfg.Broker.Schemas.EventSchemas(ctx, org)
}
