package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// subjects puts every permission under what it is about, for people who look for one.
var subjects = []struct {
	Words string
	Set   rbac.Set
}{
	{"Devices", rbac.Of(rbac.TypeRead, rbac.TypeWrite, rbac.DeviceRead, rbac.DeviceWrite, rbac.DeviceCredential,
		rbac.DeviceManage, rbac.DeviceConnect, rbac.GroupRead, rbac.GroupWrite, rbac.CredentialRead)},
	{"Artifacts", rbac.Of(rbac.ArtifactRead, rbac.ArtifactWrite)},
	{"Messages", rbac.Of(rbac.EventPublish, rbac.EventReceive, rbac.CommandPublish, rbac.CommandReceive, rbac.MonitorReceive)},
	{"Applications and MQTT users", rbac.Of(rbac.ApplicationRead, rbac.ApplicationWrite, rbac.UserRead, rbac.UserWrite,
		rbac.RuleRead, rbac.RuleWrite, rbac.IssuerRead, rbac.IssuerWrite, rbac.BridgeRead, rbac.BridgeWrite)},
	{"People", rbac.Of(rbac.MemberRead, rbac.MemberWrite, rbac.RoleRead, rbac.RoleWrite)},
	{"Security", rbac.Of(rbac.AuditRead, rbac.LockRead, rbac.LockWrite, rbac.NetworkRead, rbac.NetworkWrite,
		rbac.AlertRead, rbac.AlertWrite, rbac.Explain, rbac.Trace, rbac.TracePayload)},
	{"Organisation", rbac.Of(rbac.OrgRead, rbac.OrgWrite, rbac.LimitRead, rbac.LimitWrite, rbac.SupportWrite)},
}

// An ability is what a role lets somebody do about one subject.
type ability struct {
	Words string
	Ticks []tick
}

// abilities returns what there is to allow, with what set allows ticked. Of offered, only
// that.
func abilities(set, offered rbac.Set) (all []ability) {
	for _, subject := range subjects {
		a := ability{Words: subject.Words}
		names, words := (subject.Set & offered).Names(), rbac.About(subject.Set&offered)
		for i, name := range names {
			p, _ := rbac.Parse([]string{name})
			a.Ticks = append(a.Ticks, tick{"permission", name, words[i], set.Covers(p)})
		}
		if len(a.Ticks) > 0 {
			all = append(all, a)
		}
	}
	return all
}

// A rolesPage shows the roles there are to give.
type rolesPage struct {
	frame
	said
	Own, Builtin, Watson []roleRow
}

type roleRow struct {
	records.Role
	Holders string // as "3 members, 1 team"
	File    string // the configuration file that it comes from
}

// Words is what the role is called, About what it is for.
func (x roleRow) Words() string { return rbac.Title(x.Name) }
func (x roleRow) About() string { return sentence(roleAbout(x.Role)) }

func (s *server) roles(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	ctx := r.Context()
	p := rolesPage{frame: f, said: newSaid(r)}
	all, err := s.registry.Members.Roles(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	counts, err := s.registry.Members.RoleCounts(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	for _, x := range all {
		row := roleRow{Role: x, Holders: holdersOf(counts, x.Name), File: p.FileOf("roles", x.Name)}
		switch {
		case !x.Builtin:
			p.Own = append(p.Own, row)
		case strings.HasPrefix(x.Name, "PD_"):
			p.Watson = append(p.Watson, row)
		default:
			p.Builtin = append(p.Builtin, row)
		}
	}
	return s.render(w, r, http.StatusOK, "roles.html", p)
}

// holdersOf says how many have a role.
func holdersOf(counts []members.RoleCount, role string) string {
	var all []string
	for _, c := range counts {
		if c.Role == role {
			all = append(all, plural(c.Count, c.Kind))
		}
	}
	return strings.Join(all, ", ")
}

func plural(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return grouped(n) + " " + thing
}

// A rolePage shows one role, or the form for a new one.
type rolePage struct {
	frame
	said
	Role      records.Role
	New       bool
	Abilities []ability
	Holders   []members.RoleHolder
	Name      input
	About     input
}

// Words is what the role is called.
func (p rolePage) Words() string { return rbac.Title(p.Role.Name) }

// Mine reports whether the person may change the role.
func (p rolePage) Mine() bool { return !p.Role.Builtin && p.MayForAll("role:write") }

// newRole shows the form for a role of the organisation's own, with what another allows
// to begin with.
func (s *server) newRole(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showRole(w, r, actor, rolePage{New: true}, r.URL.Query().Get("like"), nil)
}

func (s *server) role(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showRole(w, r, actor, rolePage{said: newSaid(r)}, r.PathValue("role"), nil)
}

// showRole completes p, about the role of that name, and shows it; with typed, that which
// somebody wants instead.
func (s *server) showRole(w http.ResponseWriter, r *http.Request, actor iam.Actor, p rolePage, name string, typed *records.Role) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if p.New && !p.MayForAll("role:write") {
		return errs.E(errs.Denied, "Your role does not allow you to create roles.")
	}
	all, err := s.registry.Members.Roles(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	n := slices.IndexFunc(all, func(x records.Role) bool { return x.Name == name })
	switch {
	case n >= 0:
		p.Role = all[n]
	case !p.New:
		return s.notFound(w, r)
	}
	if p.New {
		p.Role.Builtin, p.Role.Name, p.Role.Description = false, "", ""
	} else if p.Holders, err = s.registry.Members.RoleHolders(ctx, actor, p.Org.ID, name); err != nil {
		return err
	}
	if typed != nil {
		p.Role.Name, p.Role.Description, p.Role.Set = typed.Name, typed.Description, typed.Set
	}
	p.Name = input{Name: "name", Label: "Name", Value: p.Role.Name, Max: 36, Type: "id", Example: "night-shift"}
	p.About = input{Name: "description", Label: "What it is for", Value: p.Role.Description, Max: 200, Optional: true}
	offered := p.Role.Set
	if p.Mine() {
		offered |= p.may // nobody gives more than they have
	}
	p.Abilities = abilities(p.Role.Set, offered)
	return s.render(w, r, p.status(), "role.html", p)
}

// putRole makes a role, or changes one.
func (s *server) putRole(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	x := records.Role{Org: org.ID, Name: r.PathValue("role"), Description: r.PostFormValue("description")}
	p := rolePage{New: x.Name == ""}
	done := "saved"
	if r.PostFormValue("do") == "delete" {
		done, err = "deleted", s.registry.Members.DeleteRole(r.Context(), actor, org.ID, x.Name)
	} else if x.Set, err = rbac.Parse(r.PostForm["permission"]); err == nil {
		if p.New {
			x.Name = r.PostFormValue("name")
			err = s.noRole(r, actor, x)
		}
		if err == nil {
			_, err = s.registry.Members.PutRole(r.Context(), actor, x)
		}
	}
	if err == nil {
		return leadTo(w, r, "/roles", org.ID, done)
	}
	if err := p.refused(err); err != nil {
		return err
	}
	if r.PostFormValue("do") == "delete" {
		return s.showRole(w, r, actor, p, x.Name, nil)
	}
	return s.showRole(w, r, actor, p, x.Name, &x)
}

// noRole refuses a new role that is called as one that there is: it would change that.
func (s *server) noRole(r *http.Request, actor iam.Actor, x records.Role) error {
	all, err := s.registry.Members.Roles(r.Context(), actor, x.Org)
	if err == nil && slices.ContainsFunc(all, func(o records.Role) bool { return o.Name == x.Name }) {
		err = errs.E(errs.Conflict, "there is a role %q already; choose another name, or change that one", x.Name)
	}
	return err
}
