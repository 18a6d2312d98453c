package api

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) groupRoutes(r router) {
	get(r, "/orgs/{org}/groups", "list-groups", "List resource groups", byPage(s.registry.Devices.Groups, group))
	create(r, "/orgs/{org}/groups", "create-group", "Create a resource group", s.createGroup)
	single(r, "/orgs/{org}/groups/{group}", "get-group", "Show a resource group", byID[InGroup](s.registry.Devices.Group, group))
	update(r, "/orgs/{org}/groups/{group}", "update-group", "Change the description or the condition of a resource group", s.updateGroup)
	act(r, "/orgs/{org}/groups/{group}/preview", "preview-group", "Show who would gain and lose devices by a new condition, or by deletion", s.previewGroup)
	remove(r, "/orgs/{org}/groups/{group}", "delete-group", "Delete a resource group; its devices stay",
		doByID[InGroup](s.registry.Devices.DeleteGroup))
	get(r, "/orgs/{org}/groups/{group}/devices", "list-group-devices", "List the devices in a resource group", s.listGroupDevices)
	get(r, "/orgs/{org}/groups/{group}/members", "list-group-members", "List the devices in a resource group, in pages", s.listGroupMembers)
	update(r, "/orgs/{org}/groups/{group}/devices", "update-group-devices", "Add and remove the devices of a resource group", s.updateGroupDevices)
}

// Group is a resource group: devices that the rights of a member or an API key
// can be limited to.
type Group struct {
	ID          string    `json:"id"`
	Description string    `json:"description,omitempty"`
	Created     time.Time `json:"created"`

	Where    string `json:"where,omitempty" doc:"The condition that chooses its devices."`
	Reported bool   `json:"reported,omitempty" doc:"The condition looks at what devices report, so the group cannot grant access."`
	State    string `json:"state,omitempty" enum:"filling,deleting" doc:"Absent once it has all its devices."`
	Devices  int64  `json:"devices,omitempty" doc:"How many it has. A list does not count those of a gateway."`
}

func group(g records.Group) Group {
	return Group{ID: g.ID, Description: g.Description, Created: utc(g.Created), Where: g.Where, Reported: g.Reported, State: g.State, Devices: g.Members}
}

type InGroup struct {
	InOrg
	Group string `path:"group" minLength:"1" maxLength:"200" doc:"The resource group's id."`
}

func (in InGroup) id() string { return in.Group }

// NewGroup is what a resource group is created from.
type NewGroup struct {
	ID          string `json:"id" minLength:"1" maxLength:"36" doc:"Letters, digits, dot, underscore and hyphen."`
	Description string `json:"description,omitempty" maxLength:"200"`
	Where       string `json:"where,omitempty" maxLength:"1000" doc:"A condition. The group then has the devices that meet it, and follows their changes."`
}

func (s *server) createGroup(ctx context.Context, actor iam.Actor, in *inOrgBody[NewGroup]) (*created[Group], error) {
	g, err := s.registry.Devices.CreateGroup(ctx, actor, records.Group{Org: in.org(), ID: in.Body.ID, Description: in.Body.Description, Where: in.Body.Where})
	if err != nil {
		return nil, err
	}
	return &created[Group]{Location: base + "/orgs/" + in.Org + "/groups/" + url.PathEscape(g.ID), Body: group(g)}, nil
}

// GroupDescription is what a resource group is for, and which devices it has.
type GroupDescription struct {
	Description string  `json:"description" maxLength:"200"`
	Where       *string `json:"where,omitempty" maxLength:"1000" doc:"A new condition, for a group that has one."`
}

func (s *server) updateGroup(ctx context.Context, actor iam.Actor, in *struct {
	InGroup
	Body GroupDescription
}) (*body[Group], error) {
	g, err := s.registry.Devices.Group(ctx, actor, in.org(), in.Group)
	if err != nil {
		return nil, err
	}
	g.Description = in.Body.Description
	where := valueOr(in.Body.Where, g.Where)
	err = s.registry.Atomically(ctx, actor, g.Org, func(ctx context.Context) error {
		_, err := s.registry.Devices.DescribeGroup(ctx, actor, g)
		if err != nil || where == g.Where {
			return err
		}
		return s.registry.Devices.SetGroupCondition(ctx, actor, g.Org, g.ID, where)
	})
	if err != nil {
		return nil, err
	}
	g, err = s.registry.Devices.Group(ctx, actor, g.Org, g.ID)
	return reply(g, err, group)
}

// GroupCondition is a condition to try on a group.
type GroupCondition struct {
	Where string `json:"where,omitempty" maxLength:"1000" doc:"Without it, the preview is that of deleting the group."`
}

// GroupPreview is what a change of a group would do.
type GroupPreview struct {
	Joining DeviceSample `json:"joining"`
	Leaving DeviceSample `json:"leaving"`
	Users   []string     `json:"users" doc:"For people: the accounts, links and settings that gain and lose these devices."`
}

func (s *server) previewGroup(ctx context.Context, actor iam.Actor, in *struct {
	InGroup
	Body GroupCondition
}) (*body[GroupPreview], error) {
	p, err := s.registry.Devices.PreviewGroup(ctx, actor, in.org(), in.Group, in.Body.Where)
	return reply(GroupPreview{Joining: DeviceSample(p.Joining), Leaving: DeviceSample(p.Leaving), Users: p.Users}, err, same)
}

// DeviceName names a device.
type DeviceName struct {
	Type string `json:"type" minLength:"1" maxLength:"36"`
	ID   string `json:"id" minLength:"1" maxLength:"128"`
}

func deviceNameOf(d records.DeviceName) DeviceName { return DeviceName(d) }

func (s *server) listGroupDevices(ctx context.Context, actor iam.Actor, in *InGroup) (*body[list[DeviceName]], error) {
	all, err := s.registry.Devices.GroupDevices(ctx, actor, in.org(), in.Group)
	return reply(all, err, listOf(deviceNameOf))
}

func (s *server) listGroupMembers(ctx context.Context, actor iam.Actor, in *struct {
	InGroup
	InPage
}) (*body[list[DeviceName]], error) {
	names, next, err := s.registry.Devices.GroupMembers(ctx, actor, in.org(), in.Group, in.page())
	return replyPage(names, next, err, deviceNameOf)
}

// GroupChange is which devices come into a resource group, and which leave it.
type GroupChange struct {
	Add    []DeviceName `json:"add,omitempty" maxItems:"1000" doc:"A device can be added to 10 groups. The answer is the first page of list-group-members."`
	Remove []DeviceName `json:"remove,omitempty" maxItems:"1000"`
}

func (s *server) updateGroupDevices(ctx context.Context, actor iam.Actor, in *struct {
	InGroup
	Body GroupChange
}) (*body[list[DeviceName]], error) {
	err := s.registry.Devices.ChangeGroupDevices(ctx, actor, in.org(), in.Group, deviceNames(in.Body.Add), deviceNames(in.Body.Remove))
	if err != nil {
		return nil, err
	}
	first, next, err := s.registry.Devices.GroupMembers(ctx, actor, in.org(), in.Group, iam.Page{Limit: iam.MaxLimit})
	return replyPage(first, next, err, deviceNameOf)
}

func deviceNames(from []DeviceName) []records.DeviceName {
	all := make([]records.DeviceName, 0, len(from))
	for _, d := range from {
		all = append(all, records.DeviceName(d))
	}
	return all
}
