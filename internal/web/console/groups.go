package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A groupsPage lists the resource groups of an organisation, and makes them.
type groupsPage struct {
	frame
	said
	Groups []records.Group
	Pages  pager
	Form   []input
}

func (s *server) groups(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showGroups(w, r, actor, groupsPage{said: newSaid(r)}, records.Group{})
}

// showGroups completes p and shows it, with what was typed before.
func (s *server) showGroups(w http.ResponseWriter, r *http.Request, actor iam.Actor, p groupsPage, typed records.Group) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	var next string
	if p.Groups, next, err = s.registry.Devices.Groups(r.Context(), actor, p.Org.ID, iam.Page{Limit: devicesPerPage, After: r.URL.Query().Get("after")}); err != nil {
		return err
	}
	p.Pages = pageAfter(r, next)
	p.Form = slices.Insert(aboutGroup(typed), 1, input{Name: "group", Label: "Short name", Type: "id", From: "name", Called: "group id", Value: typed.ID,
		Hint: "The command line and the API use this name. You cannot change it later.", Max: 36})
	p.Form = append(p.Form, input{Name: "where", Label: "Condition", Value: typed.Where, Max: selector.MaxLength, Optional: true,
		Hint: "Devices that meet it join the group automatically. Leave it empty to add devices by hand.", Example: `type = "meter" and metadata.region = "north"`})
	return s.render(w, r, p.status(), "groups.html", p)
}

// aboutGroup is the fields of what is said about a group.
func aboutGroup(g records.Group) []input {
	return []input{
		{Name: "name", Label: "Name", Value: g.Name, Max: 100, Optional: true},
		{Name: "description", Label: "Description", Value: g.Description, Max: 200, Optional: true},
	}
}

func (s *server) makeGroup(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	g := records.Group{Org: org.ID, ID: r.PostFormValue("group"), Name: r.PostFormValue("name"), Description: r.PostFormValue("description")}
	g.Where = posted(r, "where")
	r = collectWarnings(r)
	if _, err := s.registry.Devices.CreateGroup(r.Context(), actor, g); err != nil {
		var p groupsPage
		if err := p.refused(err); err != nil {
			return err
		}
		return s.showGroups(w, r, actor, p, g)
	}
	return s.warnAndLeadTo(w, r, actor, "/groups/one", org.ID, "saved", "group", g.ID)
}

// groupDevices is the field for the devices that join or leave a group.
var groupDevices = deviceField{Name: "devices", Devices: maxNamed}

// A groupPage shows one resource group with its devices.
type groupPage struct {
	frame
	said
	Group   records.Group
	Devices []inventory.Row
	Pages   pager
	Form    []input
	Add     input
	Gateway bool // it is that of a gateway, and follows from what is attached to it

	Condition input
	Preview   *devices.GroupPreview // of the condition that was typed
	Warnings  []string              // about that condition
	Users     []string              // who and what depends on the group
}

func (s *server) group(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	return s.showGroup(w, r, actor, groupPage{said: newSaid(r)}, org.ID, r.URL.Query().Get("group"))
}

// showGroup completes p and shows it.
func (s *server) showGroup(w http.ResponseWriter, r *http.Request, actor iam.Actor, p groupPage, org auth.OrgID, id string) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if p.Group, err = s.registry.Devices.Group(ctx, actor, org, id); err != nil {
		return err
	}
	members := inventory.Query{Filter: inventory.Filter{Group: id}, Page: iam.Page{Limit: devicesPerPage, After: r.URL.Query().Get("after")}}
	var found inventory.Result
	if p.Group.State == "" {
		found, err = s.Inventory.Find(ctx, actor, org, members)
		if err != nil {
			return err
		}
	}
	p.Devices, p.Pages, p.Form = found.Rows, pageAfter(r, found.Next), aboutGroup(p.Group)
	p.Gateway = auth.CheckName("group", id) != nil // nobody can make one of such a name
	p.Add = groupDevices.input("Devices", "")
	p.Condition = input{Name: "where", Label: "Condition", Value: cmp.Or(posted(r, "where"), p.Group.Where), Max: selector.MaxLength}
	p.Warnings = warning.From(ctx).Texts()
	if p.MayForAll("group:write") {
		deletion, err := s.registry.Devices.PreviewGroup(ctx, actor, org, id, "")
		if optional(err) != nil {
			return err
		}
		p.Users = deletion.Users
	}
	return s.render(w, r, p.status(), "group.html", p)
}

// changeGroup does one thing with a resource group.
func (s *server) changeGroup(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	r = collectWarnings(r)
	ctx := r.Context()
	id := r.PostFormValue("group")
	chosen, err := s.deviceFinder(actor, org).posted(r, groupDevices, deviceChoice{})
	names := records.SplitNames(chosen.Devices)
	if err == nil {
		switch r.PathValue("what") {
		case "describe":
			g, failed := s.registry.Devices.Group(ctx, actor, org.ID, id)
			if err = failed; err == nil {
				g.Name, g.Description = r.PostFormValue("name"), r.PostFormValue("description")
				_, err = s.registry.Devices.DescribeGroup(ctx, actor, g)
			}
		case "condition":
			where := posted(r, "where")
			if where != posted(r, "previewed") {
				return s.previewCondition(w, r, actor, org.ID, where)
			}
			err = s.registry.Devices.SetGroupCondition(ctx, actor, org.ID, id, where)
		case "add":
			err = errs.E(errs.Invalid, "devices: enter the devices to add")
			if len(names) > 0 {
				err = s.registry.Devices.ChangeGroupDevices(ctx, actor, org.ID, id, names, nil)
			}
		case "remove":
			err = s.registry.Devices.ChangeGroupDevices(ctx, actor, org.ID, id, nil, names)
		case "delete":
			if err = s.registry.Devices.DeleteGroup(ctx, actor, org.ID, id); err == nil {
				return s.warnAndLeadTo(w, r, actor, "/groups", org.ID, "deleted")
			}
		default:
			return s.notFound(w, r)
		}
	}
	if err != nil {
		var p groupPage
		if err := p.refused(err); err != nil {
			return err
		}
		return s.showGroup(w, r, actor, p, org.ID, id)
	}
	return s.warnAndLeadTo(w, r, actor, "/groups/one", org.ID, "saved", "group", id)
}

// previewCondition shows a group with what a new condition would do.
func (s *server) previewCondition(w http.ResponseWriter, r *http.Request, actor iam.Actor, org auth.OrgID, where string) error {
	id := r.PostFormValue("group")
	var p groupPage
	preview, err := s.registry.Devices.PreviewGroup(r.Context(), actor, org, id, where)
	if err == nil {
		p.Preview = &preview
	} else if err := p.refused(err); err != nil {
		return err
	}
	return s.showGroup(w, r, actor, p, org, id)
}

// deviceNames reads devices as type:name.
func deviceNames(text string) (all []records.DeviceName, err error) {
	for word := range strings.FieldsSeq(text) {
		typ, id, ok := strings.Cut(word, ":")
		if !ok || auth.CheckName("type", typ) != nil || auth.CheckDeviceID("name", id) != nil {
			return nil, errs.E(errs.Invalid, "%q is not a device: write type:name", safetext.Chars(word, maxText))
		}
		all = append(all, records.DeviceName{Type: typ, ID: id})
	}
	return all, nil
}
