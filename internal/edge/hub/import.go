package hub

import (
	"context"

	"github.com/keepmq/keepmq/internal/edge/registermap"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// ImportRegisterMap returns a configuration for a register map, to an actor who may
// configure the device. It stores nothing.
func (s *Service) ImportRegisterMap(ctx context.Context, a iam.Actor, org auth.OrgID, name, csv string, o registermap.Options) (registermap.Result, error) {
	ctx, _, err := s.find(ctx, a, org, name, rbac.DeviceManage)
	if err != nil {
		return registermap.Result{}, err
	}
	release, err := s.parsing.Take(ctx, org)
	if err != nil {
		return registermap.Result{}, err
	}
	defer release()
	return registermap.Import([]byte(csv), o)
}
