package dashboard

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// maxGroups bounds the groups that one dashboard is shared with.
const maxGroups = 200

// A caller is somebody who may receive events in an organisation, for one request.
type caller struct {
	actor  iam.Actor
	org    auth.OrgID
	reader *history.Reader
	group  string // of a link: it sees only the devices in this group
	device string // of a link without a group: it sees only this device, given as TYPE:ID
	where  string // of a report: it sees only the devices that meet this condition

	// Sharing needs the permission to change device types. noSharing says why the caller lacks it.
	sharing   devices.Reach
	noSharing error

	selected map[selectionKey][]history.Source // many panels name the same devices
}

type selectionKey struct {
	device, typ, group, where string
	limit                     int
}

// caller admits whoever may read the organisation's history.
func (s *Service) caller(ctx context.Context, a iam.Actor, org auth.OrgID) (*caller, error) {
	reader, err := s.History.Reader(ctx, a, org)
	if err != nil {
		return nil, err
	}
	c := &caller{actor: a, org: org, reader: reader, selected: map[selectionKey][]history.Source{}}
	_, c.sharing, c.noSharing = s.Devices.Reach(ctx, a, org, rbac.TypeWrite, rbac.SomeDevices)
	if c.noSharing != nil && errs.CodeOf(c.noSharing) != errs.Denied {
		return nil, c.noSharing
	}
	return c, nil
}

// person returns the person whose private dashboards the caller sees, or "".
func (c *caller) person() string {
	if !c.actor.Self() {
		return ""
	}
	return c.actor.Principal.ID
}

func (c *caller) limited() bool { return c.reader.Limited() || c.narrowed() }

// narrowed reports whether the caller sees fewer devices than its actor may. Only selectSources and selection apply that limit.
func (c *caller) narrowed() bool { return c.group != "" || c.device != "" || c.where != "" }

// sees reports whether the caller is in d's audience.
func (c *caller) sees(d Dashboard) bool {
	switch d.Sharing.Audience {
	case Private:
		return d.person == c.person()
	case Groups:
		return !c.reader.Limited() || slices.ContainsFunc(d.Sharing.Groups, c.reader.CoversGroup)
	}
	return true
}

// mayManage refuses a caller who may not give a dashboard this audience, or change one that has it.
func (c *caller) mayManage(sharing Sharing) error {
	switch {
	case sharing.Audience == Private && c.person() == "":
		return errs.E(errs.Denied, "only a person has private dashboards; share it with the organisation or with groups")
	case sharing.Audience == Private:
		return nil
	case c.noSharing != nil:
		return errs.E(errs.Denied, "sharing a dashboard, or changing a shared one, requires the permission %q; make a private copy instead", rbac.TypeWrite)
	case c.sharing.All() == nil:
		return nil
	}
	outside := func(group string) bool { return !c.sharing.CoversGroup(group) }
	if len(sharing.Groups) == 0 || slices.ContainsFunc(sharing.Groups, outside) {
		return errs.E(errs.Denied, "you can share and change dashboards only within your own groups; make a private copy instead")
	}
	return nil
}

func (s Sharing) check() error {
	switch {
	case !slices.Contains([]string{Private, Groups, Org}, s.Audience):
		return errs.E(errs.Invalid, "audience must be private, groups or org")
	case s.Audience == Groups && (len(s.Groups) == 0 || len(s.Groups) > maxGroups):
		return errs.E(errs.Invalid, "choose 1 to %d groups to share with", maxGroups)
	case s.Audience != Groups && len(s.Groups) > 0:
		return errs.E(errs.Invalid, "groups need the audience groups")
	}
	return nil
}

func (c *caller) selection(s PanelSource) history.Selection {
	selection := history.Selection{Source: s.Device, Type: s.Type, Where: s.Where}
	switch {
	case c.where != "" && s.Where != "":
		selection.Where = "(" + s.Where + ") and (" + c.where + ")"
	case c.where != "":
		selection.Where = c.where
	}
	for _, group := range []string{s.selectedGroup(), c.group} {
		if group != "" {
			selection.Groups = append(selection.Groups, group)
		}
	}
	return selection
}

// selectSources returns up to limit of the devices, or the topic, that s names within the caller's reach.
func (c *caller) selectSources(ctx context.Context, s PanelSource, limit int) ([]history.Source, error) {
	if c.device != "" {
		if s.Device != "" && s.Device != c.device && s.Device != deviceName(c.device).ID {
			return nil, nil
		}
		s.Device = c.device
	}
	key := selectionKey{s.Device, s.Type, s.selectedGroup(), s.Where, limit}
	if found, ok := c.selected[key]; ok {
		return found, nil
	}
	found, err := c.reader.Select(ctx, c.selection(s), limit)
	if err != nil {
		return nil, err
	}
	SortSources(found)
	c.selected[key] = found
	return found, nil
}

// ownPanels removes the sources that name nothing within a limited caller's reach, and then the
// panels that have no source left: their names and titles are about other people's devices.
// whole reports that nothing was removed.
func (c *caller) ownPanels(ctx context.Context, panels []Panel) (own []Panel, whole bool, err error) {
	if !c.limited() {
		return panels, true, nil
	}
	whole = true
	for _, p := range panels {
		var sources []PanelSource
		for _, s := range p.Sources {
			if s.namesDevices() {
				found, err := c.selectSources(ctx, s, 1)
				if err != nil && errs.CodeOf(err) != errs.Invalid { // an ambiguous name is for the panel to report
					return nil, false, err
				}
				if len(found) == 0 && (err == nil || s.Where != "") {
					whole = false
					continue
				}
			}
			sources = append(sources, s)
		}
		if len(sources) > 0 || len(p.Sources) == 0 {
			p.Sources = sources
			own = append(own, p)
		}
	}
	return own, whole, nil
}

// present returns a dashboard as the caller may see it.
func (c *caller) present(ctx context.Context, d Dashboard) (Dashboard, error) {
	d.Editable = c.mayManage(d.Sharing) == nil
	if d.Sharing.Audience == Private {
		return d, nil
	}
	d.Sharing.Groups = slices.DeleteFunc(slices.Clone(d.Sharing.Groups), func(group string) bool { return !c.reader.CoversGroup(group) })
	panels, whole, err := c.ownPanels(ctx, d.Definition.Panels)
	d.Definition.Panels = panels
	d.Editable = d.Editable && whole
	return d, err
}
