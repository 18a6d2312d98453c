package rollout

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "rollout",
	Subject: "rollouts",
	Routes:  "org/rollouts org/rollout-preview org/devices/*/*/software /ota/*/update /hawkbit",
	Actions: `rollout.auto_confirm rollout.cancelled rollout.confirm rollout.done rollout.extend rollout.halted
		rollout.paused rollout.result rollout.rolled_back rollout.rolling_back`,
	Opens:      []resource.Opening{{Kind: "rollout", Actions: "rollout.running", Containment: resource.Stop}},
	Tables:     resource.Tables{Device: "device_auto_confirm device_software rollout_device", Org: "rollout rollout_count"},
	PersonRows: []resource.PersonRows{{Table: "rollout", Where: resource.ActorIs("maker"), Export: "org"}},
	Export: []resource.Part{
		{Name: "device-software", Parent: "devices", Path: "/devices/{type}/{id}/software", NoStep: true,
			Devices: resource.WithRowIn("device_software")},
		{Name: "rollouts", Path: "/rollouts"},
		{Name: "rollout-devices", Parent: "rollouts", Path: "/rollouts/{id}/devices?limit=1000", NoStep: true},
	},
	ToDo: []resource.Reminder{
		{Part: "rollouts", Text: "Start those of rollouts.jsonl (%d) again that had not finished: keepmq rollout"},
	},
}}

// Ways returns how containment stops rollouts.
func (s *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT 'running' IN (state, resumes) OR state = 'done' AND keep FROM rollout WHERE org = $1 AND id = $2`)
	return containment.Ways{"rollout": {Open: open, SetDisabled: s.SetPaused, Review: true}}
}

// SetPaused pauses or resumes a rollout.
func (s *Service) SetPaused(ctx context.Context, a iam.Actor, org auth.OrgID, id string, paused bool) error {
	order := Control{Do: "resume"}
	if paused {
		order.Do = "pause"
	}
	_, err := s.Control(ctx, a, org, id, order)
	return err
}
