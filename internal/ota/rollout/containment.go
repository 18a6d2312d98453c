package rollout

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// IsRunning is SQL that selects whether the rollout $2 of the organisation $1 offers its update.
const IsRunning = `SELECT state = '` + Running + `' FROM rollout WHERE org = $1 AND id = $2`

// SetPaused pauses or resumes a rollout.
func (s *Service) SetPaused(ctx context.Context, a iam.Actor, org auth.OrgID, id string, paused bool) error {
	order := Control{Do: "resume"}
	if paused {
		order.Do = "pause"
	}
	_, err := s.Control(ctx, a, org, id, order)
	return err
}
