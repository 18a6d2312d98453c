package console

import (
	"context"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A userRow is an MQTT user with what is known of its password.
type userRow struct {
	records.User
	Password credentials.Credential // zero: the person may not know
}

// Standing is whether the user is let in.
func (u userRow) Standing() tokenState { return standing(u.Disabled, u.Password) }

// Lines are the user's rules as people write them.
func (u userRow) Lines() []string { return users.RuleLines(u.Rules) }

// A usersPage lists the MQTT users of an organisation that may choose their topics.
type usersPage struct {
	frame
	said
	Find  input
	Users []userRow
	More  bool // more are found than are shown
	Pages pager
	Empty empty

	Default   bool // user names need no prefix in this organisation
	MayChoose bool // the person may make it the default organisation
}

func (s *server) users(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	ctx, prefix := r.Context(), strings.TrimSpace(r.URL.Query().Get("name"))
	p := usersPage{frame: f, said: newSaid(r)}
	p.Find = input{Name: "name", Label: "Name begins with", Value: prefix, Type: "search", Max: iam.MaxUserName, Optional: true}
	var all []records.User
	if prefix == "" {
		var next string
		if all, next, err = s.registry.Users.Users(ctx, actor, p.Org.ID, iam.Page{Limit: devicesPerPage, After: r.URL.Query().Get("after")}); err != nil {
			return err
		}
		p.Pages = pageAfter(r, next)
	} else {
		all, err = s.registry.Users.UsersFrom(ctx, actor, p.Org.ID, prefix, 0, devicesPerPage+1)
		if err != nil && errs.CodeOf(err) != errs.Invalid { // nobody has a name that none can have
			return err
		}
		if p.More = len(all) > devicesPerPage; p.More {
			all = all[:devicesPerPage]
		}
	}
	if p.Users, err = s.userRows(ctx, actor, p.frame, all); err != nil {
		return err
	}
	names, err := s.registry.Hostnames.Directory(ctx)
	if err != nil {
		return err
	}
	p.Default, p.MayChoose = names.Default == p.Org.ID, actor.Admin && names.HasUsers(p.Org.ID)
	p.Empty = p.nothing(prefix != "")
	return s.render(w, r, p.status(), "users.html", p)
}

// nothing says why no user is listed.
func (p usersPage) nothing(asked bool) empty {
	e := empty{Title: "No MQTT users yet", Text: "Anything that speaks MQTT connects as one, and uses the topics that its rules allow."}
	if asked {
		return empty{Title: "No matching users", Text: "Search by the start of the name.", Action: "Show all", Address: pageOf("/users", p.Org.ID)}
	}
	return e
}

// userRows adds to users what is known of their passwords.
func (s *server) userRows(ctx context.Context, actor iam.Actor, f frame, all []records.User) ([]userRow, error) {
	names := make([]string, len(all))
	for i, u := range all {
		names[i] = u.Name
	}
	passwords, err := s.tokens(ctx, actor, f, auth.User, names)
	if err != nil {
		return nil, err
	}
	rows := make([]userRow, len(all))
	for i, u := range all {
		rows[i] = userRow{u, passwords[u.Name]}
	}
	return rows, nil
}

// userRoles are the roles of users in homes.
var userRoles = []choice{{"actor", "Actor: sees everything, and sends commands"}, {"provider", "Provider: reports the state of its devices"}, {"bridge", "Bridge: a provider with many devices"}}

const rulesHint = `One per line: allow or deny; publish, subscribe, receive, write (publish) or read (subscribe and receive); and a topic filter, in which %u stands for the user's name. The last matching rule decides, and no match means denied.`

// A userPage shows one MQTT user, or asks for a new one.
type userPage struct {
	frame
	said
	userRow
	Typed     []input // its name, and what it may do
	IDs       input   // the client identifiers of its own
	Inherited input   // the metadata for its devices
	New       []shown // the password that was made just now
	Asked     *answered
	Tester    []input

	Username string // with which it connects
}

// typed returns the fields of u, with its rules as they were typed if they were.
func (p *userPage) typed(u records.User, rules string) {
	if u.Role != "" || p.Org.Hemtjanst && u.Created.IsZero() {
		p.Typed = []input{{Name: "role", Label: "Role", Value: u.Role, Choices: userRoles}}
		return
	}
	if rules == "" {
		rules = strings.Join(users.RuleLines(u.Rules), "\n")
	}
	p.Typed = []input{{Name: "rules", Label: "Rules", Called: "line,rule", Value: rules,
		Type: "area", Hint: rulesHint, Max: 8000, Optional: true}}
	p.IDs = input{Name: "clients", Label: "Client identifiers", Value: strings.Join(u.Clients, "\n"), Type: "area", Max: 8000, Optional: true,
		Hint: "Write one on each line. No other user can use them. In rules, %c stands for these identifiers."}
}

// userMetadataInput returns the field for a user's metadata, as it was typed if it was.
func userMetadataInput(r *http.Request, u records.User) input {
	return refill(r, input{Name: "metadata", Label: "Metadata for its devices", Value: metadataText(u.Metadata), Type: "area", Rows: 2,
		Max: records.MaxMetadata, Optional: true, Hint: "One key on each line, as in site = graz. The devices that it registers inherit it."})[0]
}

// ShownMetadata is the metadata that the page's form starts from, so that it saves only the person's changes.
func (p userPage) ShownMetadata() string { return metadataText(p.Metadata) }

func (s *server) newUser(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showNewUser(w, r, actor, userPage{}, records.User{}, "allow write home/%u/#\nallow read home/%u/#")
}

func (s *server) showNewUser(w http.ResponseWriter, r *http.Request, actor iam.Actor, p userPage, u records.User, rules string) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if !p.May("user:write") {
		return errs.E(errs.Denied, "Your role does not allow you to create MQTT users.")
	}
	p.typed(u, rules)
	p.Typed = append([]input{{Name: "name", Label: "Name", Value: u.Name, Max: iam.MaxUserName}}, p.Typed...)
	if p.MayForAll("device:write") {
		p.Typed = append(p.Typed, userMetadataInput(r, u))
	}
	return s.render(w, r, p.status(), "new_user.html", p)
}

func (s *server) makeUser(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	u, text := records.User{Org: org.ID, Name: r.PostFormValue("name"), Role: r.PostFormValue("role")}, r.PostFormValue("rules")
	u.Rules, err = users.ParseRules(text)
	metadata, badMetadata := metadataPatch("", r.PostFormValue("metadata"))
	if badMetadata != nil {
		err = badMetadata
	}
	u.Metadata = metadata
	var p userPage
	if err == nil {
		made, password, failed := s.registry.Users.CreateUser(r.Context(), actor, u)
		if err = failed; err == nil {
			p.New = []shown{{"User name", s.username(r.Context(), org.ID, made.Name)}, {"Password: it is shown only once", password.Reveal()}}
			return s.showUser(w, r, actor, p, org.ID, made.Name, "")
		}
	}
	if err := p.refused(err); err != nil {
		return err
	}
	return s.showNewUser(w, r, actor, p, u, text)
}

func (s *server) user(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	return s.showUser(w, r, actor, userPage{said: newSaid(r)}, org.ID, r.URL.Query().Get("name"), "")
}

// showUser completes p and shows it. rules are those that were typed, and not taken.
func (s *server) showUser(w http.ResponseWriter, r *http.Request, actor iam.Actor, p userPage, org auth.OrgID, name, rules string) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	u, err := s.registry.Users.User(ctx, actor, org, name)
	if err != nil {
		return err
	}
	rows, err := s.userRows(ctx, actor, p.frame, []records.User{u})
	if err != nil {
		return err
	}
	p.userRow, p.Username = rows[0], s.username(ctx, org, name)
	p.typed(u, rules)
	p.Inherited = userMetadataInput(r, u)
	if p.May("explain") {
		if p.Asked, err = s.answer(r, actor, u.Principal()); err != nil {
			return err
		}
		p.Tester = askForm(p.Asked)
	}
	return s.render(w, r, p.status(), "user.html", p)
}

// Changes are what can be done with the user, each of which asks first.
func (p userPage) Changes() (all []confirm) {
	add := func(c confirm) {
		c.Mild = c.Action != "delete"
		c.Action, c.Fields = "/users/one/"+c.Action, [][2]string{{"org", string(p.Org.ID)}, {"name", p.Name}}
		all = append(all, c)
	}
	add(confirm{Ask: "New password", Text: "The new password is shown once. Connections that use the old one close when it expires.", Do: "Create a new password", Action: "rotate", Inputs: []input{overlapInput}})
	if p.Disabled {
		add(confirm{Ask: "Enable", Text: "It can connect again with its existing password.", Do: "Enable it", Action: "enable"})
	} else {
		add(confirm{Ask: "Disable", Text: "Its connections end at once, and it cannot reconnect until you enable it again.", Do: "Disable it", Action: "disable"})
	}
	if p.RequireCertificate {
		add(confirm{Ask: "Allow without a certificate", Text: "Its password alone lets it in.", Do: "Allow it", Action: "certificate-optional"})
	} else {
		add(confirm{Ask: "Require a certificate", Text: "Its connections without a client certificate end at once.", Do: "Require it", Action: "certificate-required"})
	}
	add(confirm{Ask: "Delete", Text: "This deletes it with its password and its rules. This cannot be undone.", Do: "Delete " + p.Name, Action: "delete"})
	return all
}

// changeUser does one thing with an MQTT user.
func (s *server) changeUser(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	ctx := r.Context()
	var p userPage
	name, done := r.PostFormValue("name"), "saved"
	switch what := r.PathValue("what"); what {
	case "rules":
		var rules []records.Rule
		if rules, err = users.ParseRules(r.PostFormValue("rules")); err == nil {
			err = s.registry.Users.SetUserRules(ctx, actor, org.ID, name, rules)
		}
	case "role":
		err = s.registry.Users.SetUserRole(ctx, actor, org.ID, name, r.PostFormValue("role"))
	case "metadata":
		var patch string
		patch, err = metadataPatch(r.PostFormValue(shownMetadata), r.PostFormValue("metadata"))
		if err == nil && patch != "" {
			err = s.registry.Users.PatchUserMetadata(ctx, actor, org.ID, name, patch)
		}
	case "clients":
		err = s.registry.Users.SetUserClients(ctx, actor, org.ID, name, strings.Fields(r.PostFormValue("clients")))
	case "certificate-required", "certificate-optional":
		err = s.registry.Users.SetUserRequiresCertificate(ctx, actor, org.ID, name, what == "certificate-required")
	case "rotate":
		p.New, err = s.rotate(r, actor, auth.Principal{Org: org.ID, Kind: auth.User, ID: name})
	case "enable", "disable":
		done = "device-" + what + "d"
		err = s.registry.Users.SetUserDisabled(ctx, actor, org.ID, name, what == "disable")
	case "delete":
		if err = s.registry.Users.DeleteUser(ctx, actor, org.ID, name); err == nil {
			return leadTo(w, r, "/users", org.ID, "deleted")
		}
	default:
		return s.notFound(w, r)
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	if err != nil || len(p.New) > 0 {
		return s.showUser(w, r, actor, p, org.ID, name, r.PostFormValue("rules"))
	}
	return leadTo(w, r, "/users/one", org.ID, done, "name", name)
}

// A userRulesPage has the rules that hold for every MQTT user, and tries them.
type userRulesPage struct {
	frame
	said
	Rules  input
	Lines  []string
	Tester []input
	Asked  *answered
}

func (s *server) userRules(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showUserRules(w, r, actor, userRulesPage{said: newSaid(r)}, "")
}

// showUserRules completes p and shows it. typed are rules that were not taken.
func (s *server) showUserRules(w http.ResponseWriter, r *http.Request, actor iam.Actor, p userRulesPage, typed string) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	rules, err := s.registry.Users.OrgRules(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	p.Lines = users.RuleLines(rules)
	if typed == "" {
		typed = strings.Join(p.Lines, "\n")
	}
	p.Rules = input{Name: "rules", Label: "Rules", Called: "line,rule", Value: typed,
		Type: "area", Hint: rulesHint + " A user's own rules override these.", Max: 8000, Optional: true}
	if p.May("explain") {
		name := r.URL.Query().Get("user")
		if p.Asked, err = s.answer(r, actor, auth.Principal{Org: p.Org.ID, Kind: auth.User, ID: name}); err != nil {
			return err
		}
		p.Tester = append([]input{{Name: "user", Label: "User", Value: name, Max: 64}}, askForm(p.Asked)...)
	}
	return s.render(w, r, p.status(), "user_rules.html", p)
}

// setUserRules replaces the rules that hold for every MQTT user.
func (s *server) setUserRules(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	rules, err := users.ParseRules(r.PostFormValue("rules"))
	if err == nil {
		err = s.registry.Users.SetOrgRules(r.Context(), actor, org.ID, rules)
	}
	if err != nil {
		var p userRulesPage
		if err := p.refused(err); err != nil {
			return err
		}
		return s.showUserRules(w, r, actor, p, r.PostFormValue("rules"))
	}
	return leadTo(w, r, "/users/rules", org.ID, "saved")
}
