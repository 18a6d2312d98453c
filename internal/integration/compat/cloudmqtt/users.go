package cloudmqtt

import (
	"context"
	"math"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

type user struct {
	Name string `json:"username"`
}

// number returns a parameter, which is at least 1 and at most most.
func number(c *compat.Call, name string, usual, most int) (int, error) {
	s := c.Query(name)
	if s == "" {
		return usual, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 {
		return 0, errs.E(errs.Invalid, "%s must be a number, at least 1", name)
	}
	return min(n, most), nil
}

func (s *server) listUsers(ctx context.Context, c *compat.Call) (any, error) {
	const most = 1000
	limit, err := number(c, "limit", most, most)
	if err != nil {
		return nil, err
	}
	page, err := number(c, "page", 1, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	all, err := s.Registry.Users.UsersFrom(ctx, c.Actor, c.Org, c.Query("query"), (page-1)*limit, limit)
	if err != nil {
		return nil, err
	}
	out := make([]user, len(all))
	for i, u := range all {
		out[i].Name = u.Name
	}
	return out, nil
}

func (s *server) getUser(ctx context.Context, c *compat.Call) (any, error) {
	u, err := s.Registry.Users.User(ctx, c.Actor, c.Org, c.Path("user"))
	if err != nil {
		return nil, err
	}
	return struct {
		user
		Rules []access `json:"acls"`
	}{user{u.Name}, accessIn(u.Rules)}, nil
}

type login struct {
	Name     string `json:"username"`
	Password string `json:"password"`
}

func (l login) check() error {
	if l.Password == "" {
		return errs.E(errs.Invalid, "password is needed")
	}
	return nil
}

// createUser makes a user who may do what the patterns say, and no more until there are
// rules for it.
func (s *server) createUser(ctx context.Context, c *compat.Call) (any, error) {
	var in login
	if err := read(c, &in); err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	u := records.User{Org: c.Org, Name: in.Name, Rules: []records.Rule{anywhere}}
	_, _, err := s.Registry.Users.CreateUserWith(ctx, c.Actor, u, secret.New(in.Password))
	return nil, err
}

// setPassword replaces the password of the user that the path names or, without one,
// the body.
func (s *server) setPassword(ctx context.Context, c *compat.Call) (any, error) {
	var in login
	if err := read(c, &in); err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	if name := c.Path("user"); name != "" {
		in.Name = name
	}
	return nil, s.Registry.Users.SetUserPassword(ctx, c.Actor, c.Org, in.Name, secret.New(in.Password))
}

func (s *server) deleteUser(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Registry.Users.DeleteUser(ctx, c.Actor, c.Org, c.Path("user"))
}
