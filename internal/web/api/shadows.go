package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/iam"
)

// shadowRoute ends the path of a named shadow.
const shadowRoute = "/shadows/{shadow}"

func (s *server) shadowRoutes(r router) {
	const device = "/orgs/{org}/devices/{type}/{id}"
	get(r, device+"/shadows", "list-shadows", "List a device's named shadows", s.listShadows)
	single(r, device+shadowRoute, "get-shadow", "Show a named shadow; one that does not exist is empty, and has a warning", s.getShadow)
	update(r, device+shadowRoute, "update-shadow", "Change the desired values of a named shadow, or create it", s.updateShadow)
	remove(r, device+shadowRoute, "delete-shadow", "Delete a named shadow", s.deleteShadow)
}

// InShadow names one of a device's named shadows.
type InShadow struct {
	InDevice
	Shadow string `path:"shadow" minLength:"1" maxLength:"64" doc:"The shadow's name."`
}

func (in InShadow) shadow() desired.Shadow {
	return desired.Shadow{Device: stateDevice(in.InDevice), Name: in.Shadow}
}

// NamedShadow is one of a device's further documents of desired and reported values, as on AWS IoT.
type NamedShadow struct {
	Shadow string `json:"shadow" doc:"Its name."`
}

func (s *server) listShadows(ctx context.Context, actor iam.Actor, in *InDevice) (*body[list[NamedShadow]], error) {
	names, err := s.Desired.Shadows(ctx, actor, stateDevice(*in))
	return replyPage(names, "", err, func(name string) NamedShadow { return NamedShadow{name} })
}

func (s *server) getShadow(ctx context.Context, actor iam.Actor, in *InShadow) (*body[DesiredState], error) {
	state, err := s.Desired.GetShadow(ctx, actor, in.shadow())
	return reply(state, err, desiredStateOf)
}

func (s *server) updateShadow(ctx context.Context, actor iam.Actor, in *struct {
	InShadow
	Body StateChange
}) (*body[DesiredState], error) {
	change, err := in.Body.value()
	if err != nil {
		return nil, err
	}
	state, err := s.Desired.SetShadow(ctx, actor, in.shadow(), change)
	return reply(state, err, desiredStateOf)
}

func (s *server) deleteShadow(ctx context.Context, actor iam.Actor, in *InShadow) error {
	return s.Desired.DeleteShadow(ctx, actor, in.shadow())
}
