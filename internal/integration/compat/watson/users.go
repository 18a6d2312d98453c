package watson

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

type user struct {
	ID      string     `json:"uid"`
	Name    string     `json:"displayName"`
	Status  int        `json:"status"`
	Added   time.Time  `json:"dateAdded"`
	Expires *time.Time `json:"expiresAt,omitempty"`
	rights
}

func userOf(m records.Member) user {
	u := user{ID: m.Person, Name: m.Name, Status: stateOf(m.Disabled), Added: utc(m.Created), rights: rightsOf(m.Role, m.Limited, m.Groups)}
	if !m.Expires.IsZero() {
		at := utc(m.Expires)
		u.Expires = &at
	}
	return u
}

func (s *server) listUsers(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, []string{"uid"})
	if err != nil {
		return nil, err
	}
	all, next, err := s.Registry.Members.Members(ctx, c.Actor, c.Org, p.Page)
	if err != nil {
		return nil, err
	}
	for i, m := range all {
		if m.Limited { // a list has no groups
			if all[i], err = s.Registry.Members.Member(ctx, c.Actor, c.Org, m.Person); err != nil {
				return nil, err
			}
		}
	}
	return newList(p, all, next, userOf, func() (int64, error) { return s.Registry.Members.CountMembers(ctx, c.Actor, c.Org) })
}

// An invited is somebody who may become a user. Where the server sends no e-mail, code
// is to be handed over.
type invited struct {
	Email   string `json:"email"`
	Success bool   `json:"success"`
	Code    string `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
}

// inviteUsers invites people: who belongs to an organisation is for them to accept.
func (s *server) inviteUsers(ctx context.Context, c *compat.Call) (any, error) {
	var in []struct {
		Email string `json:"email"`
		rights
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	out := make([]invited, len(in))
	for i, x := range in {
		out[i].Email = x.Email
		n := people.Invitation{Org: c.Org, Email: x.Email, Mailed: s.Registry.People.SendsMail()}
		var err error
		if n.Role, n.Limited, n.Groups, err = x.read("", false, nil); err == nil {
			made, code, e := s.Registry.People.Invite(ctx, c.Actor, n, 0)
			if err = e; err == nil && !made.Mailed {
				out[i].Code = code.Reveal()
			}
		}
		if errs.CodeOf(err) == errs.Denied && len(in) == 1 {
			return nil, err
		}
		if out[i].Success = err == nil; err != nil {
			out[i].Message, c.Status = errs.Message(err), 202
		}
	}
	return out, nil
}

func (s *server) updateUser(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Status  *int       `json:"status"`
		Expires *time.Time `json:"expiresAt"`
		rights
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	change := members.MemberChange{Expires: in.Expires}
	if len(in.Roles) > 0 || in.Groups != nil {
		m, err := s.Registry.Members.Member(ctx, c.Actor, c.Org, c.Path("user"))
		if err != nil {
			return nil, err
		}
		role, limited, groups, err := in.read(m.Role, m.Limited, m.Groups)
		if err != nil {
			return nil, err
		}
		change.Role, change.Limited, change.Groups = &role, &limited, &groups
	}
	if in.Status != nil {
		off, err := disabled(*in.Status)
		if err != nil {
			return nil, err
		}
		change.Disabled = &off
	}
	m, err := s.Registry.Members.SetMember(ctx, c.Actor, c.Org, c.Path("user"), change)
	return reply(m, err, userOf)
}

func (s *server) getUserRoles(ctx context.Context, c *compat.Call) (any, error) {
	m, err := s.Registry.Members.Member(ctx, c.Actor, c.Org, c.Path("user"))
	if err != nil {
		return nil, err
	}
	return rightsOf(m.Role, m.Limited, m.Groups), nil
}

func (s *server) updateUserRoles(ctx context.Context, c *compat.Call, in rights) (any, error) {
	m, err := s.Registry.Members.Member(ctx, c.Actor, c.Org, c.Path("user"))
	if err != nil {
		return nil, err
	}
	if m.Role, m.Limited, m.Groups, err = in.read(m.Role, m.Limited, m.Groups); err != nil {
		return nil, err
	}
	m, err = s.Registry.Members.SetMember(ctx, c.Actor, c.Org, m.Person, members.MemberChange{Role: &m.Role, Limited: &m.Limited, Groups: &m.Groups})
	if err != nil {
		return nil, err
	}
	return rightsOf(m.Role, m.Limited, m.Groups), nil
}
