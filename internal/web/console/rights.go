package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A rights is the part of a form that gives rights: a role, and with which devices. Part
// "rights" shows it.
type rights struct {
	Role    input
	Limited bool   // "All devices" is not ticked
	Groups  []tick // resource groups; there may be none
}

// A tick is one of several things to choose: part "ticks".
type tick struct {
	Name, Value, Words string
	On                 bool
}

// rightsFor returns the form for what somebody has, of whom role, limited and groups are.
// It offers what the person may give; whatever is given is checked again.
func (s *server) rightsFor(ctx context.Context, actor iam.Actor, f frame, role string, limited bool, groups []string) (x rights, err error) {
	x.Role = input{Name: "role", Label: "Role", Value: role}
	all, err := s.registry.Members.Roles(ctx, actor, f.Org.ID)
	if err != nil && errs.CodeOf(err) != errs.Denied {
		return x, err
	}
	for _, r := range all {
		if r.Name != role && (!f.may.Covers(r.Set) || strings.HasSuffix(r.Name, "_APP") && !strings.HasSuffix(role, "_APP")) {
			continue
		}
		words := rbac.Title(r.Name)
		if about := roleAbout(r); about != "" {
			words += ": " + about
		}
		x.Role.Choices = append(x.Role.Choices, choice{r.Name, words})
	}
	x.Limited = limited
	x.Groups, err = s.groupTicks(ctx, actor, f, groups)
	return x, err
}

// groupTicks returns the groups that the person may choose, with some of them ticked.
func (s *server) groupTicks(ctx context.Context, actor iam.Actor, f frame, groups []string) (ticks []tick, err error) {
	var known []records.Group
	if f.May("group:read") {
		if known, _, err = s.registry.Devices.Groups(ctx, actor, f.Org.ID, iam.Page{Limit: 1000}); err != nil {
			return nil, err
		}
	}
	for _, id := range groups { // what somebody has stays, whether or not it can be seen
		if !slices.ContainsFunc(known, func(g records.Group) bool { return g.ID == id }) {
			known = append(known, records.Group{ID: id})
		}
	}
	for _, g := range known {
		ticks = append(ticks, tick{"group", g.ID, cmp.Or(g.Name, g.ID), slices.Contains(groups, g.ID)})
	}
	return ticks, nil
}

// roleAbout is what a role is for, without its name.
func roleAbout(r records.Role) string {
	about := r.Description
	if _, rest, ok := strings.Cut(about, ": "); ok && r.Builtin {
		about = rest
	}
	if about == "" {
		return ""
	}
	return strings.ToLower(about[:1]) + about[1:]
}

// given reads what a form with rights gives. A ticked group always limits access.
//
// A form that offers a choice of devices sends "limited", and only its tick "all" lifts
// that. So clearing the last group leaves no devices rather than all of them.
func given(r *http.Request) (role string, limited bool, groups []string) {
	role = r.PostFormValue("role")
	groups = r.PostForm["group"]
	if len(groups) > 0 {
		return role, true, groups
	}
	return role, r.PostFormValue("limited") != "" && r.PostFormValue("all") == "", nil
}

// allowingBeyond returns a request whose changes may take people beyond their groups, if the box of part "beyond" is ticked.
func allowingBeyond(r *http.Request) *http.Request {
	return r.WithContext(access.AllowBeyondGroups(r.Context(), r.PostFormValue("beyond_groups") != ""))
}
