package edgehub

import (
	"context"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/edge/registermap"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
)

// ImportRegisterMap returns a configuration for a register map, to an actor who may
// configure the device. It stores nothing.
func (s *Service) ImportRegisterMap(ctx context.Context, a registry.Actor, org auth.OrgID, name, csv string, o registermap.Options) (registermap.Result, error) {
	ctx, _, err := s.find(ctx, a, org, name, permission.DeviceManage)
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
