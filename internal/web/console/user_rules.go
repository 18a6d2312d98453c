package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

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
