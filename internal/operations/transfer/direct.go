package transfer

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// This file calls the services directly, for data that our own API does not show. Only Watson's API reaches most of that data.

// readers produce the lines of the parts for which the API is incomplete or too slow.
var readers = map[string]func(ctx context.Context, x *export, write func(object) error) error{
	"channels":           readChannels,
	"members":            readMembers,
	"watson-services":    readWatsonServices,
	"watson-connectors":  readWatsonConnectors,
	"watson-actions":     readWatsonActions,
	"watson-event-cache": readWatsonEventCache,
	"watson-types":       readWatsonTypes,
	"watson-groups":      readWatsonGroups,
	"watson-devices":     readWatsonDevices,
	secretsLeftOut:       readLeftOut, // it has no lines before writeSecrets
}

// shutOutField is added to each member. It also covers what was done to the person for the whole server.
const shutOutField = "shut_out"

func readMembers(ctx context.Context, x *export, write func(object) error) error {
	return x.readPart(ctx, resource.Part{Path: "/members", Detail: "/members/{person}"}, nil, func(member object) error {
		owner, err := x.Registry.Applications.Owner(ctx, x.actor, x.id, member.Text("person"))
		if err != nil && errs.CodeOf(err) == errs.NotFound {
			return nil // they have left meanwhile
		}
		if err != nil {
			return err
		}
		if !member.Has("email") && owner.Email != "" {
			member = member.With("unconfirmed_email", owner.Email)
		}
		return write(member.With(shutOutField, owner.ShutOut))
	})
}

// objectOf returns the JSON of a struct.
func objectOf(value any) object { return object{}.With("value", value).Child("value") }

func writeAll[T any](all []T, write func(object) error) error {
	for _, item := range all {
		if err := write(objectOf(item)); err != nil {
			return err
		}
	}
	return nil
}

// eachPaged calls fn for each item on all pages of a list.
func eachPaged[T any](list func(iam.Page) ([]T, string, error), fn func(T) error) error {
	for page := (iam.Page{Limit: 1000}); ; {
		items, next, err := list(page)
		if err != nil {
			return err
		}
		for _, item := range items {
			if err := fn(item); err != nil {
				return err
			}
		}
		if next == "" {
			return nil
		}
		page.After = next
	}
}

// readWatsonServices leaves out their credentials, which have no JSON.
func readWatsonServices(ctx context.Context, x *export, write func(object) error) error {
	all, err := x.Forwarding.Remotes(ctx, x.actor, x.id)
	if err != nil {
		return err
	}
	for _, service := range all {
		if err := write(objectOf(service).With("host", service.Host())); err != nil {
			return err
		}
	}
	return nil
}

func readWatsonConnectors(ctx context.Context, x *export, write func(object) error) error {
	all, err := x.Forwarding.Connectors(ctx, x.actor, x.id)
	if err != nil {
		return err
	}
	return writeAll(all, write)
}

// readWatsonActions leaves out their requests, which are secret and have no JSON.
func readWatsonActions(ctx context.Context, x *export, write func(object) error) error {
	all, err := x.Forwarding.Actions(ctx, x.actor, x.id)
	if err != nil {
		return err
	}
	return writeAll(all, write)
}

func readWatsonEventCache(ctx context.Context, x *export, write func(object) error) error {
	choice, err := x.LastEvents.Choice(ctx, x.actor, x.id)
	if err != nil || !choice.Kept {
		return err
	}
	return write(object{}.With("enabled", true).With("ttlDays", choice.Days))
}

func readWatsonTypes(ctx context.Context, x *export, write func(object) error) error {
	list := func(p iam.Page) ([]records.DeviceType, string, error) {
		return x.Registry.Devices.DeviceTypes(ctx, x.actor, x.id, devices.TypeFilter{}, p)
	}
	return eachPaged(list, func(t records.DeviceType) error {
		line := object{"metadata": json.RawMessage(cmp.Or(t.Metadata, "{}"))}.With("id", t.ID).With("deviceInfo", t.Info)
		if !line.Has("metadata") && !line.Has("deviceInfo") {
			return nil
		}
		return write(line)
	})
}

func readWatsonGroups(ctx context.Context, x *export, write func(object) error) error {
	list := func(p iam.Page) ([]records.Group, string, error) {
		return x.Registry.Devices.Groups(ctx, x.actor, x.id, p)
	}
	return eachPaged(list, func(g records.Group) error {
		if cmp.Or(g.Name, g.ID) == g.ID && len(g.Tags) == 0 {
			return nil
		}
		return write(object{}.With("id", g.ID).With("name", g.Name).With("searchTags", g.Tags))
	})
}

func readWatsonDevices(ctx context.Context, x *export, write func(object) error) error {
	list := func(p iam.Page) ([]records.Device, string, error) {
		return x.Registry.Devices.Devices(ctx, x.actor, x.id, devices.DeviceFilter{}, p)
	}
	return eachPaged(list, func(d records.Device) error {
		if d.Extensions == "" && !d.Alert {
			return nil
		}
		line := object{"extensions": json.RawMessage(cmp.Or(d.Extensions, "{}"))}
		return write(line.With("typeId", d.Type).With("deviceId", d.ID).With("alert", d.Alert))
	})
}
