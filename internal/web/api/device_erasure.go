package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/erasure"
)

func (s *server) deviceErasureRoutes(r router) {
	act(r, "/orgs/{org}/devices/{type}/{id}/erase", "erase-device", "Erase a device and all its data, also after its deletion", s.eraseDevice)
}

func (s *server) eraseDevice(ctx context.Context, actor iam.Actor, in *struct {
	InType
	ID string `path:"id" minLength:"1" maxLength:"148" doc:"The device id, or ID~TIME for a deleted device whose id was reused."`
}) (*body[erasure.DeviceErasure], error) {
	report, err := s.Erasure.Erase(ctx, actor, in.org(), records.DeviceName{Type: in.Type, ID: in.ID})
	return reply(report, err, same)
}
