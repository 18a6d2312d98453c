package console

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A keyRow is an API key with what is known of its token.
type keyRow struct {
	records.Application
	Token credentials.Credential // zero: the person may not know
}

// A badge is a state in a word: part "badge". Its State colours it.
type badge struct{ State, Words string }

// A tokenState is a badge that may end with a date: part "token state".
type tokenState struct {
	State, Words string
	Expires      time.Time
}

// Standing is whether anybody is let in with the key.
func (k keyRow) Standing() tokenState {
	if k.Lapse != "" && !k.Disabled {
		return tokenState{State: "bad", Words: "stopped"}
	}
	endsSooner := !k.Until.IsZero() && (k.Token.Expires.IsZero() || k.Until.Before(k.Token.Expires))
	if endsSooner {
		k.Token.Expires = k.Until
	}
	return standing(k.Disabled, k.Token)
}

// Owner names whose rights the key has.
func (k keyRow) Owner() string {
	switch {
	case k.OwnerName != "":
		return k.OwnerName
	case k.Maker.Kind == auth.System:
		return "KeepMQ"
	case k.Maker.Kind == auth.Person:
		return "a person"
	case k.Maker.Kind == auth.Service:
		return "service account " + k.Maker.ID
	}
	return "API key " + k.Maker.ID
}

// standing is whether anybody is let in with a token.
func standing(disabled bool, c credentials.Credential) tokenState {
	switch left := time.Until(c.Expires); {
	case disabled:
		return tokenState{State: "bad", Words: "disabled"}
	case c.Expires.IsZero():
		return tokenState{State: "good", Words: "good"}
	case left <= 0:
		return tokenState{"bad", "ended", c.Expires}
	case left < 14*24*time.Hour:
		return tokenState{"wait", "ends", c.Expires}
	}
	return tokenState{"good", "valid until", c.Expires}
}

// A keysPage lists the API keys of an organisation, with which applications connect.
type keysPage struct {
	frame
	said
	Keys  []keyRow
	Pages pager
	Empty empty
}

func (s *server) keys(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	ctx := r.Context()
	p := keysPage{frame: f, said: newSaid(r)}
	all, next, err := s.registry.Applications.Applications(ctx, actor, p.Org.ID, iam.Page{Limit: devicesPerPage, After: r.URL.Query().Get("after")})
	if err != nil {
		return err
	}
	if p.Keys, err = s.keyRows(ctx, actor, p.frame, all); err != nil {
		return err
	}
	p.Pages = pageAfter(r, next)
	p.Empty = empty{Title: "No API keys yet", Text: "Applications such as dashboards, databases and scripts use one to connect and to call the API."}
	return s.render(w, r, p.status(), "keys.html", p)
}

// keyRows adds to API keys what is known of their tokens.
func (s *server) keyRows(ctx context.Context, actor iam.Actor, f frame, all []records.Application) ([]keyRow, error) {
	ids := make([]string, len(all))
	for i, a := range all {
		ids[i] = a.Key
	}
	tokens, err := s.tokens(ctx, actor, f, auth.Application, ids)
	if err != nil {
		return nil, err
	}
	rows := make([]keyRow, len(all))
	for i, a := range all {
		rows[i] = keyRow{a, tokens[a.Key]}
	}
	return rows, nil
}

// tokens returns what is known of tokens, as far as the person may know it.
func (s *server) tokens(ctx context.Context, actor iam.Actor, f frame, kind auth.Kind, ids []string) (map[string]credentials.Credential, error) {
	if !f.May("credential:read") {
		return nil, nil
	}
	all, err := s.registry.Credentials.CredentialsOf(ctx, actor, f.Org.ID, kind, ids)
	if err != nil && errs.CodeOf(err) == errs.Denied {
		return nil, nil
	}
	return all, err
}

// A keyPage shows one API key, or asks for a new one.
type keyPage struct {
	frame
	said
	keyRow
	Name, Ends input
	Rights     rights
	New        []shown // the token that was made just now
	Own        bool    // its rights can be changed here
}

// keyEnds are after how many days a token ends.
var keyEnds = []choice{{"0", "when it is deleted"}, {"30", "in 30 days"}, {"90", "in 90 days"}, {"365", "in a year"}}

func (s *server) newKey(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showNewKey(w, r, actor, keyPage{}, records.Application{Role: rbac.Application})
}

// showNewKey asks for what a key is made of, with what was typed before.
func (s *server) showNewKey(w http.ResponseWriter, r *http.Request, actor iam.Actor, p keyPage, a records.Application) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if !p.May("application:write") {
		return errs.E(errs.Denied, "Your role does not allow you to create API keys.")
	}
	p.Name = input{Name: "name", Label: "Name", Value: a.Name, Max: 100, Hint: "Say what the key is for."}
	p.Ends = input{Name: "days", Label: "Expires", Value: r.PostFormValue("days"), Choices: keyEnds}
	if p.Rights, err = s.rightsFor(r.Context(), actor, p.frame, a.Role, a.Limited, a.Groups); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "new_key.html", p)
}

func (s *server) makeKey(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	a := records.Application{Org: org.ID, Name: r.PostFormValue("name")}
	a.Role, a.Limited, a.Groups = given(r)
	days, err := strconv.Atoi(r.PostFormValue("days"))
	if err != nil || days < 0 || days > 3660 {
		err = errs.E(errs.Invalid, "a key expires in 1 to 3660 days; use 0 for never")
	}
	if days > 0 {
		a.Expires = time.Now().AddDate(0, 0, days)
	}
	var p keyPage
	if err == nil {
		made, token, failed := s.registry.Applications.CreateApplication(r.Context(), actor, a)
		if err = failed; err == nil {
			p.New = []shown{{"API key, as the user name", made.Key}, {"Token, as the password: it is shown only once", token.Reveal()}}
			return s.showKey(w, r, actor, p, org.ID, made.Key)
		}
	}
	if err := p.refused(err); err != nil {
		return err
	}
	return s.showNewKey(w, r, actor, p, a)
}

func (s *server) key(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	return s.showKey(w, r, actor, keyPage{said: newSaid(r)}, org.ID, r.URL.Query().Get("key"))
}

// showKey completes p and shows it.
func (s *server) showKey(w http.ResponseWriter, r *http.Request, actor iam.Actor, p keyPage, org auth.OrgID, key string) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	a, err := s.registry.Applications.Application(ctx, actor, org, key)
	if err != nil {
		return err
	}
	rows, err := s.keyRows(ctx, actor, p.frame, []records.Application{a})
	if err != nil {
		return err
	}
	p.keyRow = rows[0]
	if r.PathValue("what") == "rights" { // the form was refused, and comes back as it was sent
		a.Role, a.Limited, a.Groups = given(r)
	}
	if p.Own = p.May("application:write") && a.Maker.Kind != auth.Service && len(a.Permissions) == 0; p.Own {
		if p.Rights, err = s.rightsFor(ctx, actor, p.frame, a.Role, a.Limited, a.Groups); err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "key.html", p)
}

// Changes are what can be done with the key, each of which asks first.
func (p keyPage) Changes() (all []confirm) {
	add := func(c confirm) {
		c.Mild = c.Action != "delete"
		c.Action, c.Fields = "/keys/one/"+c.Action, [][2]string{{"org", string(p.Org.ID)}, {"key", p.Key}}
		all = append(all, c)
	}
	add(confirm{Ask: "New token", Text: "The new token is shown once. Connections that use the old one close when it expires.", Do: "Create a new token", Action: "rotate", Inputs: []input{overlapInput}})
	if p.Disabled {
		add(confirm{Ask: "Enable", Text: "Its token will work again.", Do: "Enable it", Action: "enable"})
	} else {
		add(confirm{Ask: "Disable", Text: "This key and those made with it are disconnected at once, and refused until you enable it again.", Do: "Disable it", Action: "disable"})
	}
	add(confirm{Ask: "Delete", Text: "Its connections end at once, and its token stops working. This cannot be undone.", Do: "Delete it", Action: "delete"})
	return all
}

// changeKey does one thing with an API key.
func (s *server) changeKey(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	ctx := r.Context()
	var p keyPage
	key, done := r.PostFormValue("key"), "saved"
	switch r.PathValue("what") {
	case "rights":
		a := records.Application{Org: org.ID, Key: key, KeepsPermissions: true}
		a.Role, a.Limited, a.Groups = given(r)
		r = collectWarnings(r)
		err = s.registry.Applications.SetApplicationRights(r.Context(), actor, a)
	case "rotate":
		p.New, err = s.rotate(r, actor, auth.Principal{Org: org.ID, Kind: auth.Application, ID: key})
	case "enable", "disable":
		done = "key-" + r.PathValue("what") + "d"
		err = s.registry.Applications.SetApplicationDisabled(ctx, actor, org.ID, key, r.PathValue("what") == "disable")
	case "delete":
		r = collectWarnings(r)
		if err = s.registry.Applications.DeleteApplication(r.Context(), actor, org.ID, key); err == nil {
			return s.warnAndLeadTo(w, r, actor, "/keys", org.ID, "deleted")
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
		return s.showKey(w, r, actor, p, org.ID, key)
	}
	return s.warnAndLeadTo(w, r, actor, "/keys/one", org.ID, done, "key", key)
}

// overlapInput asks for how long the token before is good beside a new one.
var overlapInput = input{Name: "hours", Label: "The old one stays valid", Value: "0", Choices: []choice{{"0", "no more"}, {"1", "for an hour"}, {"24", "for a day"}, {"168", "for a week"}}}

// rotate gives somebody another token, and returns it to be shown.
func (s *server) rotate(r *http.Request, actor iam.Actor, who auth.Principal) ([]shown, error) {
	overlap, err := hours(r.PostFormValue("hours"))
	if err != nil {
		return nil, err
	}
	ctx, warnings := warning.Collect(r.Context())
	token, err := s.registry.Credentials.RotateToken(ctx, actor, who, credentials.Rotation{Overlap: overlap})
	if err != nil {
		return nil, err
	}
	words := "The new token: it is shown only once"
	if who.Kind == auth.User {
		words = "The new password: it is shown only once"
	}
	if text := warnings.String(); text != "" {
		words += ". Note that " + text
	}
	return []shown{{words, token.Reveal()}}, nil
}
