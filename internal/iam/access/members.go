package access

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

type groupKey struct {
	org auth.OrgID
	id  string
}

// A memberCache holds the devices of the groups that have been requested. All grants share it. After a change to
// a group, even one of a million devices, only the devices that have moved are read.
type memberCache struct {
	mu     sync.Mutex // guards groups
	groups map[groupKey]*nameset.Cache
}

func (c *memberCache) of(core *iam.Core, group groupKey) *nameset.Cache {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups == nil {
		c.groups = map[groupKey]*nameset.Cache{}
	}
	if c.groups[group] == nil {
		c.groups[group] = nameset.NewCache(storedMembers{core, group})
	}
	return c.groups[group]
}

func (c *memberCache) forget(e iam.Effect) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case e.Everyone || e.Action == "org.delete":
		maps.DeleteFunc(c.groups, func(g groupKey, _ *nameset.Cache) bool { return e.Org == "" || g.org == e.Org })
	case e.Action == "group.delete":
		delete(c.groups, groupKey{e.Org, e.Target})
	case e.Moves != nil:
		if members := c.groups[groupKey{e.Org, e.Moves.Group}]; members != nil {
			members.MarkStale(e.Moves.In...)
			members.MarkStale(e.Moves.Out...)
		}
	}
}

// storedMembers is the nameset.Source of one group.
type storedMembers struct {
	core  *iam.Core
	group groupKey
}

// Next implements nameset.Source.
func (s storedMembers) Next(ctx context.Context, cursor string) (names []string, next string, err error) {
	const batch = 10_000
	const q = `SELECT type || ':' || device FROM resource_group_device
		WHERE org = $1 AND group_id = $2 AND (type, device) > ($3, $4) ORDER BY type, device LIMIT $5`
	after := records.SplitName(cursor)
	names, err = store.Column[string](ctx, s.core, q, s.group.org, s.group.id, after.Type, after.ID, batch)
	if len(names) == batch {
		next = names[batch-1]
	}
	return names, next, err
}

// Among implements nameset.Source.
func (s storedMembers) Among(ctx context.Context, names []string) ([]string, error) {
	members, err := records.MembersAmong(ctx, s.core, s.group.org, s.group.id, records.SplitNames(names))
	return records.JoinNames(members), err
}

// Members returns the devices of some groups, as TYPE:ID. It checks no permission. Do not call it in a transaction.
func (r *Guard) Members(ctx context.Context, org auth.OrgID, groups ...string) (nameset.Union, error) {
	var all nameset.Union
	for _, group := range groups {
		set, err := r.membersOf(iam.ForOrg(ctx, org), org, group)
		if err != nil {
			return nil, iam.Outage.Wrap(err)
		}
		all = append(all, set)
	}
	return all, nil
}

func (r *Guard) membersOf(ctx context.Context, org auth.OrgID, group string) (nameset.Set, error) {
	if _, _, ofGateway := records.GatewayOf(org, group); ofGateway {
		q, args := records.GroupDevices(org, group)
		names, err := iam.List[records.DeviceName](ctx, r.core, q, args...)
		return nameset.Of(records.JoinNames(names)...), err
	}
	return r.members.of(r.core, groupKey{org, group}).Get(ctx)
}

// WithDevices returns a copy of parts with the devices that each is limited to.
func (r *Guard) WithDevices(ctx context.Context, org auth.OrgID, parts []profile.Part) ([]profile.Part, error) {
	parts = slices.Clone(parts)
	for i, part := range parts {
		if !part.Rights.Limited {
			continue
		}
		var err error
		parts[i].Devices, err = r.Members(ctx, org, part.Rights.Groups...)
		if err != nil {
			return nil, err
		}
	}
	return parts, nil
}
