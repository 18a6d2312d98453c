package hub

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Ways returns how containment stops fleets and tunnels.
func (s *Service) Ways() map[string]incident.Way {
	const sends = `SELECT state = '` + Running + `' FROM edge_fleet WHERE org = $1 AND name = $2`
	return map[string]incident.Way{
		"edge-fleet": {Open: incident.Query(sends), SetDisabled: s.setFleetPaused, Review: true},
		"tunnel":     {Open: tunnelUsable, Cancel: s.Revoke},
	}
}

func (s *Service) setFleetPaused(ctx context.Context, a iam.Actor, org auth.OrgID, name string, paused bool) error {
	order := EdgeFleetControl{Do: "resume"}
	if paused {
		order.Do = "pause"
	}
	_, err := s.ControlFleet(ctx, a, org, name, order)
	return err
}

func tunnelUsable(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (usable bool, err error) {
	const q = `SELECT state <> 'closed' AND ends_at > $3 FROM edge_tunnel WHERE org = $1 AND id = $2`
	err = tx.QueryRowContext(ctx, q, org, id, time.Now().UnixMicro()).Scan(&usable)
	return usable, err
}
