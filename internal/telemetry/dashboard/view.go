package dashboard

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// MaxDevices is how many devices one source of a panel lists, at most. One that combines them has no limit.
const MaxDevices = 500

// A View is a dashboard that is open for one viewer, for one request.
type View struct {
	Dashboard
	Device  string // of a dashboard for a type, as TYPE:ID; "": the viewer has no such device
	Fixed   bool   // the viewer cannot choose another device
	OrgName string // if it was opened through a link
	Link    Link   // likewise

	s        *Service
	caller   *caller
	channels map[history.Source][]history.Channel // as far as they were read
	names    map[string]string                    // of devices by TYPE:ID, likewise; "" for one without
}

// Recording reports whether the organisation's history is on.
func (v *View) Recording() bool { return v.caller.reader.Enabled }

// May reports whether the viewer has a permission, so that a panel offers only allowed actions. It is always false through a link.
func (v *View) May(ctx context.Context, p rbac.Permission, scope rbac.Scope) bool {
	if v.Link.ID != "" {
		return false
	}
	_, _, err := v.s.Devices.Reach(ctx, v.caller.actor, v.caller.org, p, scope)
	return err == nil
}

// Open returns the caller's view of a stored dashboard. A dashboard for a type is shown for device or, if that is "", for the first device.
func (s *Service) Open(ctx context.Context, a iam.Actor, org auth.OrgID, id, device string) (*View, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return nil, err
	}
	d, err := s.stored(ctx, c, id)
	if err != nil {
		return nil, err
	}
	if d, err = c.present(ctx, d); err != nil {
		return nil, err
	}
	return s.view(ctx, c, d, device)
}

// Preview is Open for a definition that is not stored.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, definition Definition, device string) (*View, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return nil, err
	}
	if err := definition.Check(); err != nil {
		return nil, err
	}
	return s.view(ctx, c, Dashboard{Definition: definition}, device)
}

// OpenType is Open for the oldest dashboard of a type that is shared with the caller. If there is
// none, it makes one from the device's channels.
func (s *Service) OpenType(ctx context.Context, a iam.Actor, org auth.OrgID, typ, device string) (*View, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return nil, err
	}
	if err := auth.CheckName("type", typ); err != nil {
		return nil, err
	}
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		_, err := records.ReadType(ctx, tx, org, typ)
		return err
	})
	if err != nil {
		return nil, err
	}
	shared, err := s.find(ctx, c, `d.type = $2 AND d.person IS NULL`, typ)
	if err != nil {
		return nil, err
	}
	if len(shared) > 0 {
		return s.view(ctx, c, shared[0], device)
	}
	v, err := s.view(ctx, c, Dashboard{Definition: Definition{Name: typ, Type: typ}}, device)
	if err != nil {
		return nil, err
	}
	if v.Definition.Panels, err = v.panelsForChannels(ctx, false); err != nil {
		return nil, err
	}
	v.Definition.Range, err = v.fittingRange(ctx)
	return v, err
}

func noDevice(device, typ string) error {
	return errs.E(errs.NotFound, "device %.80q of type %q not found; keepmq device list shows the devices", device, typ)
}

func (s *Service) view(ctx context.Context, c *caller, d Dashboard, device string) (*View, error) {
	v := &View{Dashboard: d, s: s, caller: c, channels: map[history.Source][]history.Channel{}}
	typ := d.Definition.Type
	if typ == "" {
		return v, nil
	}
	if device != "" && !strings.HasPrefix(device, typ+":") {
		device = typ + ":" + device
	}
	found, err := c.selectSources(ctx, PanelSource{Device: device, Type: typ}, MaxDevices)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 && device != "" {
		return nil, noDevice(device, typ)
	}
	if len(found) > 0 {
		v.Device = found[0].Name
	}
	return v, nil
}

// Choices returns the devices that a dashboard for a type can be shown for, up to MaxDevices.
func (v *View) Choices(ctx context.Context) ([]history.Source, error) {
	if v.Definition.Type == "" || v.Fixed {
		return nil, nil
	}
	return v.Select(ctx, PanelSource{Type: v.Definition.Type}, MaxDevices)
}

// Select returns up to limit of the devices, or the topic, that a source stands for.
func (v *View) Select(ctx context.Context, source PanelSource, limit int) ([]history.Source, error) {
	if v.Definition.Type != "" && !source.namesDevices() {
		if v.Device == "" {
			return nil, nil
		}
		source.Device = v.Device
	}
	return v.caller.selectSources(ctx, source, limit)
}

// SortSources puts cold-2 before cold-10.
func SortSources(all []history.Source) {
	if len(all) > 1 {
		order := collate.New(language.Und, collate.Numeric)
		slices.SortStableFunc(all, func(a, b history.Source) int { return order.CompareString(a.Name, b.Name) })
	}
}

// channelsOf returns the sorted channels of a source.
func (v *View) channelsOf(ctx context.Context, source history.Source) ([]history.Channel, error) {
	if all, ok := v.channels[source]; ok {
		return all, nil
	}
	all, err := source.Channels(ctx)
	if err == nil {
		v.channels[source] = all
	}
	return all, err
}

// channelOf returns the first of the named channels that a source has.
func (v *View) channelOf(ctx context.Context, source history.Source, names ...string) (c history.Channel, ok bool, err error) {
	all, err := v.channelsOf(ctx, source)
	if err != nil {
		return c, false, err
	}
	for _, name := range names {
		if i := slices.IndexFunc(all, func(c history.Channel) bool { return c.Channel == name }); i >= 0 {
			return all[i], true, nil
		}
	}
	return c, false, nil
}

// A ChannelChoice is a channel that a source can name.
type ChannelChoice struct {
	Name    string
	Display history.Display
}

// sampleDevices is how many devices of a source are asked for their channels.
const sampleDevices = 50

// Channels returns the channels of the first devices of a source, by name.
func (v *View) Channels(ctx context.Context, source PanelSource) ([]ChannelChoice, error) {
	sources, err := v.Select(ctx, source, sampleDevices)
	if err != nil {
		return nil, err
	}
	var distinct []history.Channel
	seen := map[string]bool{}
	for _, s := range sources {
		channels, err := v.channelsOf(ctx, s)
		if err != nil {
			return nil, err
		}
		for _, c := range channels {
			if !seen[c.Channel] {
				seen[c.Channel] = true
				distinct = append(distinct, c)
			}
		}
	}
	displays, err := v.caller.reader.Displays(ctx, distinct...)
	choices := make([]ChannelChoice, len(distinct))
	for i, c := range distinct {
		choices[i] = ChannelChoice{c.Channel, displays[c.Name]}
	}
	slices.SortFunc(choices, func(a, b ChannelChoice) int { return strings.Compare(a.Name, b.Name) })
	return choices, err
}

func deviceName(source string) (name records.DeviceName) {
	name.Type, name.ID, _ = strings.Cut(source, ":")
	return name
}

// shortName returns a device's ID, or a topic.
func shortName(source history.Source) string {
	if device, ok := source.Device(); ok {
		return device.ID
	}
	return source.Name
}

// disambiguateIDs replaces a device's ID by TYPE:ID where another type has a device with that ID.
func disambiguateIDs[T any](all []T, namesOf func(*T) (short *string, source string)) {
	sourceOf, ambiguous := map[string]string{}, map[string]bool{}
	for i := range all {
		short, source := namesOf(&all[i])
		if other, seen := sourceOf[*short]; seen && other != source {
			ambiguous[*short] = true
		}
		sourceOf[*short] = source
	}
	for i := range all {
		if short, source := namesOf(&all[i]); ambiguous[*short] && source != "" {
			*short = source
		}
	}
}
