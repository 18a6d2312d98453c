package watson

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

type group struct {
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Description string    `json:"description"`
	Tags        []string  `json:"searchTags"`
	Created     time.Time `json:"created"`
}

func groupOf(g records.Group) group {
	if g.Name == "" {
		g.Name = g.ID
	}
	return group{ID: g.ID, Name: g.Name, Description: g.Description, Tags: append([]string{}, g.Tags...), Created: utc(g.Created)}
}

func (s *server) listGroups(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, []string{"id"}, "searchTags")
	if err != nil {
		return nil, err
	}
	all, next, err := s.Registry.Devices.Groups(ctx, c.Actor, c.Org, p.Page)
	if err != nil {
		return nil, err
	}
	if tag := c.Query("searchTags"); tag != "" {
		some := []records.Group{}
		for _, g := range all {
			if strings.Contains("\n"+strings.Join(g.Tags, "\n")+"\n", "\n"+tag+"\n") {
				some = append(some, g)
			}
		}
		all = some
	}
	return newList(p, all, next, groupOf, func() (int64, error) { return s.Registry.Devices.CountGroups(ctx, c.Actor, c.Org) })
}

func (s *server) readGroup(c *compat.Call) (records.Group, error) {
	var in struct {
		Name        string   `json:"name"`
		Description string   `json:"description"`
		Tags        []string `json:"searchTags"`
	}
	err := c.Read(&in)
	if err == nil && in.Name == "" {
		err = errs.E(errs.Invalid, "name is needed")
	}
	return records.Group{Org: c.Org, Name: in.Name, Description: in.Description, Tags: in.Tags}, err
}

// createGroup makes a group whose id is its name, where that can be one.
func (s *server) createGroup(ctx context.Context, c *compat.Call) (any, error) {
	g, err := s.readGroup(c)
	if err != nil {
		return nil, err
	}
	if g.ID = g.Name; auth.CheckName("group id", g.ID) != nil {
		g.ID = strings.ToLower(rand.Text())
	}
	g, err = s.Registry.Devices.CreateGroup(ctx, c.Actor, g)
	return reply(g, err, groupOf)
}

func (s *server) updateGroup(ctx context.Context, c *compat.Call) (any, error) {
	g, err := s.readGroup(c)
	if err != nil {
		return nil, err
	}
	g.ID = c.Path("group")
	g, err = s.Registry.Devices.DescribeGroup(ctx, c.Actor, g)
	return reply(g, err, groupOf)
}

// groupDevices lists the devices of a group.
func (s *server) groupDevices(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil)
	if err != nil {
		return nil, err
	}
	group := c.Path("group")
	names, next, err := s.Registry.Devices.GroupMembers(ctx, c.Actor, c.Org, group, iam.Page{Limit: first(p.Limit, 1000), After: p.After})
	if err != nil {
		return nil, err
	}
	all, err := s.Registry.Devices.DevicesNamed(ctx, c.Actor, c.Org, names)
	if err != nil {
		return nil, err
	}
	return newList(p, all, next, deviceOf, func() (int64, error) {
		g, err := s.Registry.Devices.Group(ctx, c.Actor, c.Org, group)
		return g.Members, err
	})
}

func (s *server) groupIDs(ctx context.Context, c *compat.Call) (any, error) {
	names, err := s.Registry.Devices.GroupDevices(ctx, c.Actor, c.Org, c.Path("group"))
	if err != nil {
		return nil, err
	}
	return newList(page{total: -1}, names, "", func(n records.DeviceName) deviceName { return deviceName{n.Type, n.ID} }, nil)
}

func (s *server) addToGroup(ctx context.Context, c *compat.Call) (any, error) {
	all, err := readNames(c)
	if err != nil {
		return nil, err
	}
	return []struct{}{}, s.changeGroup(ctx, c, all, nil)
}

func (s *server) removeFromGroup(ctx context.Context, c *compat.Call) (any, error) {
	all, err := readNames(c)
	if err != nil {
		return nil, err
	}
	return []struct{}{}, s.changeGroup(ctx, c, nil, all)
}

// changeGroup puts devices into a group, or takes them out. Those in that of a gateway are
// the ones that it speaks for.
func (s *server) changeGroup(ctx context.Context, c *compat.Call, in, out []records.DeviceName) error {
	if ok, err := s.Registry.Devices.ChangeGatewayGroup(ctx, c.Actor, c.Org, c.Path("group"), in, out); ok || err != nil {
		return err
	}
	return s.Registry.Devices.ChangeGroupDevices(ctx, c.Actor, c.Org, c.Path("group"), in, out)
}

func readNames(c *compat.Call) ([]records.DeviceName, error) {
	var in []deviceName
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	all := make([]records.DeviceName, len(in))
	for i, d := range in {
		all[i] = records.DeviceName{Type: d.Type, ID: d.ID}
	}
	return all, nil
}
