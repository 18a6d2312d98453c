package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/integration/mosquitto"
)

func importCommand(e *env) *cobra.Command {
	return group("import", "Import users, rules and bridges from another broker",
		importMosquitto(e), importCloudMQTT(e))
}

// What became of something that is taken over.
const (
	importMade  = "made"
	importThere = "there already"
	importWould = "would be made"
)

// An imported is one thing that was taken over.
type imported struct {
	Kind     string `json:"kind"` // "rules", "user", "authority", "bridge" or "limit"
	Name     string `json:"name"`
	Became   string `json:"became"`
	Username string `json:"username,omitempty"` // at MQTT
	Password string `json:"password,omitempty"` // a new one, shown only once

	Rights []mosquitto.Rule `json:"rights,omitempty"` // of a user that a dry run would create
}

// A mover takes things over into an organisation. What is there already stays as it is,
// so that it can run again and again.
type mover struct {
	e    *env
	r    *remote
	dry  bool
	done []imported
	left []string
	open int // new users without an ACL

	id       string // the organisation's
	refused  bool   // the server did not take some user
	warnings []string
	next     []string // what is left for a person to do
}

func (e *env) mover(ctx context.Context, dry bool) (*mover, error) {
	r, err := e.inOrg(ctx)
	if err != nil {
		return nil, err
	}
	is, err := r.api().GetOrg(ctx, r.org)
	if err != nil {
		return nil, err
	}
	return &mover{e: e, r: r, dry: dry, id: is.ID}, nil
}

// take takes over what i says. Rules for everybody come first: without them, users with
// none of their own could do everything.
func (m *mover) take(ctx context.Context, i mosquitto.Import) error {
	m.left = append(m.left, i.Left...)
	m.warnings = append(m.warnings, i.Warnings...)
	if len(i.Users)+len(i.Authorities) == 0 {
		return nil
	}
	if err := m.rules(ctx, mapped(i.Rules, importedRule), i.AnyClient); err != nil {
		return err
	}
	for _, u := range i.Users {
		if err := m.user(ctx, u, i.Rights(u)); err != nil {
			return err
		}
	}
	for _, a := range i.Authorities { // last, so that no certificate registers a user who has rules of its own
		if err := m.authority(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func importedRule(r mosquitto.Rule) client.Rule {
	return client.Rule{Action: r.Action, Filter: r.Filter, Deny: r.Deny}
}

func (m *mover) rules(ctx context.Context, rules []client.Rule, anyClient bool) error {
	is, err := m.r.api().GetRules(ctx, m.id)
	if err != nil {
		return err
	}
	if slices.Equal(is.Rules, rules) {
		if len(rules) > 0 {
			m.done = append(m.done, imported{Kind: "rules", Name: "for every user", Became: importThere})
		}
		return nil
	}
	some, err := m.r.api().ListUsers(ctx, m.id, client.ListUsersQuery{Limit: 1})
	if err != nil {
		return err
	}
	if len(is.Rules) > 0 || len(some.Items) > 0 {
		return hint("import them into an organisation without users and rules: keepmq org create NAME --profile plain", "the rules for every user would change the rights of existing users")
	}
	if anyClient {
		if err := m.anyClient(ctx); err != nil {
			return err
		}
	}
	became := importWould
	if !m.dry {
		became = importMade
		if _, err := m.r.api().UpdateRules(ctx, m.id, client.Rules{Rules: rules}); err != nil {
			return err
		}
	}
	m.done = append(m.done, imported{Kind: "rules", Name: "for every user", Became: became})
	return nil
}

func (m *mover) user(ctx context.Context, u mosquitto.User, rights []mosquitto.Rule) error {
	in := client.NewUser{
		Name:               u.Name,
		Rules:              mapped(u.Rules, importedRule),
		PasswordHash:       u.Hash,
		RequireCertificate: u.RequireCertificate,
	}
	var made client.UserWithPassword
	_, lookup := m.r.api().GetUser(ctx, m.id, u.Name)
	became, err := m.make("user", u.Name, lookup, func() (err error) {
		made, err = m.r.api().CreateUser(ctx, m.id, in)
		return err
	})
	if err != nil || became == "" {
		m.refused = true
		return err
	}
	if u.RequireCertificate && u.Hash == "" {
		made.Password = "" // its certificate names it
	}
	if u.Unrestricted && became != importThere {
		m.open++
	}
	if became != importWould {
		rights = nil
	}
	m.done = append(m.done, imported{Kind: "user", Name: u.Name, Became: became, Username: made.Username, Password: made.Password, Rights: rights})
	return nil
}

// make makes something unless it is there. What the server does not take is left, with
// what it says. lookup is the error of asking for it.
func (m *mover) make(kind, name string, lookup error, create func() error) (became string, err error) {
	switch {
	case lookup == nil:
		return importThere, nil
	case !hasStatus(lookup, http.StatusNotFound) && !hasStatus(lookup, http.StatusUnprocessableEntity):
		return "", lookup
	case m.dry:
		return importWould, nil
	}
	err = create()
	switch {
	case err == nil:
		return importMade, nil
	case hasStatus(err, http.StatusConflict):
		return importThere, nil
	case hasStatus(err, http.StatusUnprocessableEntity):
		m.left = append(m.left, kind+" "+name+": "+m.e.describe(err))
		return "", nil
	}
	return "", err
}

// report prints what became of everything, also when something failed: passwords are
// shown only once.
func (m *mover) report(failed error) error {
	if m.open > 0 {
		m.e.note("warning: no ACL applies to %d of the users, so they may use every topic; if the broker has one, name it with --acl-file", m.open)
	}
	for _, s := range m.warnings {
		m.e.note("warning: %s", s)
	}
	if m.e.json {
		if m.done == nil {
			m.done = []imported{}
		}
		err := m.e.printValue(map[string]any{"items": m.done, "left": append([]string{}, m.left...), "next": append([]string{}, m.next...)})
		return errors.Join(failed, err)
	}
	rows := make([][]string, 0, len(m.done))
	for _, x := range m.done {
		rows = append(rows, []string{x.Kind, x.Name, x.Became, x.Username, x.Password})
	}
	var err error
	if len(rows) > 0 {
		err = errors.Join(m.e.table([]string{"WHAT", "NAME", "RESULT", "USER NAME", "NEW PASSWORD"}, rows), m.printRights())
	}
	for _, s := range m.left {
		m.e.note("left out: %s", s)
	}
	if len(rows)+len(m.left) == 0 && failed == nil {
		m.e.note("there is nothing to import")
	}
	for n, s := range m.next {
		m.e.note("next, %d: %s", n+1, s)
	}
	return errors.Join(failed, err)
}

// printRights lists what the users of a dry run would be allowed.
func (m *mover) printRights() error {
	var rows [][]string
	for _, x := range m.done {
		for _, r := range x.Rights {
			effect := "allow"
			if r.Deny {
				effect = "deny"
			}
			rows = append(rows, []string{x.Name, effect, r.Action, strings.ReplaceAll(r.Filter, "%u", x.Name)})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(m.e.out, "\nRights: the last matching rule decides, and no match means no. Reading needs both subscribe and receive.")
	return m.e.table([]string{"USER", "RULE", "ACTION", "TOPIC"}, rows)
}
