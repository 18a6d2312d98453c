package watson

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

type apiKey struct {
	Key     string    `json:"key"`
	Comment string    `json:"comment"`
	Status  int       `json:"status"`
	Created time.Time `json:"created"`
	Token   string    `json:"token,omitempty"` // shown once
	rights
}

func keyOf(a records.Application) apiKey {
	return apiKey{Key: a.Key, Comment: a.Name, Status: stateOf(a.Disabled), Created: utc(a.Created), rights: rightsOf(a.Role, a.Limited, a.Groups)}
}

func (s *server) listKeys(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, []string{"key"})
	if err != nil {
		return nil, err
	}
	all, next, err := s.Registry.Applications.Applications(ctx, c.Actor, c.Org, p.Page)
	if err != nil {
		return nil, err
	}
	for i, a := range all {
		if a.Limited { // a list has no groups
			if all[i], err = s.Registry.Applications.Application(ctx, c.Actor, c.Org, a.Key); err != nil {
				return nil, err
			}
		}
	}
	return newList(p, all, next, keyOf, func() (int64, error) { return s.Registry.Applications.CountApplications(ctx, c.Actor, c.Org) })
}

func (s *server) createKey(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Comment string `json:"comment"`
		rights
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	a := records.Application{Org: c.Org, Name: in.Comment}
	var err error
	if a.Role, a.Limited, a.Groups, err = in.read("", false, nil); err != nil {
		return nil, err
	}
	made, token, err := s.Registry.Applications.CreateApplication(ctx, c.Actor, a)
	if err != nil {
		return nil, err
	}
	out := keyOf(made)
	out.Token = token.Reveal()
	return out, nil
}

func (s *server) getKey(ctx context.Context, c *compat.Call) (any, error) {
	a, err := s.Registry.Applications.Application(ctx, c.Actor, c.Org, c.Path("key"))
	return reply(a, err, keyOf)
}

// updateKey blocks an API key or lets it in again, and changes its rights if they are given.
func (s *server) updateKey(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Status *int `json:"status"`
		rights
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	if in.Status != nil {
		off, err := disabled(*in.Status)
		if err != nil {
			return nil, err
		}
		if err := s.Registry.Applications.SetApplicationDisabled(ctx, c.Actor, c.Org, c.Path("key"), off); err != nil {
			return nil, err
		}
	}
	if len(in.Roles) > 0 || in.Groups != nil {
		if _, err := s.updateKeyRoles(ctx, c, in.rights); err != nil {
			return nil, err
		}
	}
	return s.getKey(ctx, c)
}

func (s *server) getKeyRoles(ctx context.Context, c *compat.Call) (any, error) {
	a, err := s.Registry.Applications.Application(ctx, c.Actor, c.Org, c.Path("key"))
	if err != nil {
		return nil, err
	}
	return rightsOf(a.Role, a.Limited, a.Groups), nil
}

func (s *server) updateKeyRoles(ctx context.Context, c *compat.Call, in rights) (any, error) {
	a, err := s.Registry.Applications.Application(ctx, c.Actor, c.Org, c.Path("key"))
	if err != nil {
		return nil, err
	}
	if a.Role, a.Limited, a.Groups, err = in.read(a.Role, a.Limited, a.Groups); err != nil {
		return nil, err
	}
	if err := s.Registry.Applications.SetApplicationRights(ctx, c.Actor, a); err != nil {
		return nil, err
	}
	return s.getKeyRoles(ctx, c)
}
