package api

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/server/branding"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

func (s *server) displayRoutes(r router) {
	get(r, "/orgs/{org}/types/{type}/channels", "list-channel-displays", "List the labels, units and precisions of a type's channels", s.listDisplays)
	replace(r, "/orgs/{org}/types/{type}/channels", "put-channel-displays", "Set how some of a type's channels are shown", s.putDisplays)
	get(r, "/orgs/{org}/brand", "get-brand", "Show an organisation's colour and logo", byOrg(s.Brands.Get, brandOf))
	update(r, "/orgs/{org}/brand", "update-brand", "Set an organisation's colour or logo", s.updateBrand)
}

// brandRoute takes a logo, and so a body of more than maxBody.
const brandRoute = "/orgs/{org}/brand"

// ChannelDisplay says how a channel is shown for all devices of a type. It changes nothing that is stored or exported.
type ChannelDisplay struct {
	Channel  string            `json:"channel"`
	Label    string            `json:"label,omitempty"`
	Unit     string            `json:"unit,omitempty"`
	Decimals *int              `json:"decimals,omitempty" nullable:"true" doc:"From 0 to 9. Default: five significant digits."`
	States   map[string]string `json:"states,omitempty" doc:"Names of values, such as open for 1."`
}

// ChannelDisplays replace the displays of their channels, and leave the others. One with only a channel is removed.
type ChannelDisplays struct {
	Channels []ChannelDisplay `json:"channels" minItems:"1"`
}

func (s *server) listDisplays(ctx context.Context, actor iam.Actor, in *InType) (*body[list[ChannelDisplay]], error) {
	all, err := s.history.TypeDisplays(ctx, actor, in.org(), in.Type)
	if err != nil {
		return nil, err
	}
	return newList(slices.Sorted(maps.Keys(all)), "", func(channel string) ChannelDisplay {
		d := all[channel]
		return ChannelDisplay{Channel: channel, Label: d.Label, Unit: d.Unit, Decimals: d.Decimals, States: d.States}
	}), nil
}

func (s *server) putDisplays(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body ChannelDisplays
}) (*body[list[ChannelDisplay]], error) {
	displays := map[string]history.Display{}
	for _, d := range in.Body.Channels {
		displays[d.Channel] = history.Display{Label: d.Label, Unit: d.Unit, Decimals: d.Decimals, States: d.States}
	}
	if err := s.history.SetTypeDisplays(ctx, actor, in.org(), in.Type, displays); err != nil {
		return nil, err
	}
	return s.listDisplays(ctx, actor, &in.InType)
}

// Brand is how an organisation's pages look.
type Brand struct {
	Colour string `json:"colour,omitempty"`
	Logo   string `json:"logo,omitempty" doc:"A data: URL."`
}

func brandOf(b branding.Brand) Brand { return Brand(b) }

// BrandChange changes the fields that are present. An empty one goes back to the default.
type BrandChange struct {
	Colour *string `json:"colour,omitempty" doc:"Such as #1d4ed8."`
	Logo   *string `json:"logo,omitempty" doc:"A PNG, JPEG, WebP or SVG file of up to 128 KiB, in base64."`
}

func (s *server) updateBrand(ctx context.Context, actor iam.Actor, in *inOrgBody[BrandChange]) (*body[Brand], error) {
	change := branding.Change{Colour: in.Body.Colour}
	if in.Body.Logo != nil {
		file, err := base64.StdEncoding.DecodeString(*in.Body.Logo)
		if err != nil {
			return nil, errs.E(errs.Invalid, "logo must be the file's content in base64")
		}
		change.Logo = &file
	}
	b, err := s.Brands.Set(ctx, actor, in.org(), change)
	return reply(b, err, brandOf)
}
