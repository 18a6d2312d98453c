package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam"
)

func (s *server) stateRoutes(r router) {
	get(r, "/orgs/{org}/devices/{type}/{id}/states", "list-device-states", "Show a device's state in each logical interface",
		byDevice(s.Twin.States, listOf(deviceState)))
	remove(r, "/orgs/{org}/devices/{type}/{id}/states/{interface}", "reset-device-state", "Reset a device's state in one interface", s.resetState)
}

// DeviceState is what is known about a device, as one logical interface has it.
type DeviceState struct {
	Interface string         `json:"interface" doc:"The id of the logical interface."`
	Alias     string         `json:"alias,omitempty" doc:"Its other name."`
	Name      string         `json:"name"`
	Values    map[string]any `json:"values"`
	Time      time.Time      `json:"time" doc:"When the last event that feeds it arrived."`
	Changed   time.Time      `json:"changed" doc:"When it last changed."`
}

func deviceState(x twin.Seen) DeviceState {
	return DeviceState{Interface: x.Interface, Alias: x.Alias, Name: x.Name, Values: x.Values, Time: utc(x.Event), Changed: utc(x.Changed)}
}

func (s *server) resetState(ctx context.Context, actor iam.Actor, in *struct {
	InDevice
	Interface string `path:"interface" minLength:"1" maxLength:"36" doc:"The id or alias of a logical interface."`
}) error {
	_, err := s.Twin.Reset(ctx, actor, in.org(), in.Type, in.ID, in.Interface)
	return err
}
