package console

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

const maxShown = 50 // alerts, or deliveries, on one page

// An alertsPage shows what was unusual in an organisation, and what to do about it.
type alertsPage struct {
	frame
	said
	Tabs   []tab
	State  string // of the alerts that are shown
	Alerts []alertRow
	Pages  pager
}

// An alertRow is an alert as people read it.
type alertRow struct {
	alert.Alert
	Title string
	Whom  string
	Text  string
}

// AdviceLink returns the link to the page on which to act on alerts of a rule. It is empty if the viewer has no such page.
func (f frame) AdviceLink(about alert.About) sourceLink {
	for _, row := range installation {
		if row.Path == about.Page && about.Page != "/incidents" { // organisations have that page too
			if !f.Operator {
				return sourceLink{}
			}
			return sourceLink{row.Words, row.Path}
		}
	}
	for _, section := range navigation {
		for _, row := range section.Rows {
			if row.Path == about.Page && f.offers(row) {
				return sourceLink{row.Words, pageOf(row.Path, f.Org.ID)}
			}
		}
	}
	return sourceLink{}
}

// Badge is how the severity is shown.
func (x alertRow) Badge() string { return severityBadge(x.Severity()) }

func severityBadge(s alert.Severity) string {
	return map[alert.Severity]string{alert.High: "bad", alert.Medium: "wait", alert.Low: "off"}[s]
}

// alertTabs leads through the pages about alerts.
func alertTabs(org auth.OrgID, here string) []tab {
	all := []tab{{Words: "Open", Address: alert.Open}, {Words: "Acknowledged", Address: alert.Acknowledged}, {Words: "Resolved", Address: alert.Resolved}}
	for i, t := range all {
		all[i].Here = t.Address == here
		all[i].Address = pageOf("/alerts", org, "show", t.Address)
	}
	return all
}

func (s *server) showAlerts(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	ctx, q := r.Context(), r.URL.Query()
	p := alertsPage{said: what, State: cmp.Or(q.Get("show"), alert.Open)}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Tabs = alertTabs(p.Org.ID, p.State)
	all, err := s.Alerts.SystemAlerts(ctx, actor, p.Org.ID, p.State, q.Get("after"), maxShown)
	if err != nil {
		return err
	}
	names := map[string]string{}
	for _, a := range all {
		row := alertRow{Alert: a, Title: a.About().Words, Whom: s.whom(ctx, actor, p.Org.ID, a.Subject, names), Text: a.Brief()}
		if at := strings.LastIndex(a.Subject, ": "); at > 0 && strings.HasPrefix(a.Rule, "alarm.") { // many alarms of one rule at once
			row.Title, row.Whom = a.Subject[:at], a.Subject[at+2:]
		}
		p.Alerts = append(p.Alerts, row)
	}
	if len(all) == maxShown {
		p.Pages.Next = pageOf("/alerts", p.Org.ID, "show", p.State, "after", all[len(all)-1].ID)
	}
	if q.Get("after") != "" {
		p.Pages.First = pageOf("/alerts", p.Org.ID, "show", p.State)
	}
	return s.render(w, r, p.status(), "alerts.html", p)
}

// whom returns whom an alert is about, with the name of a person as far as they are a
// member still. names remembers them.
func (s *server) whom(ctx context.Context, actor iam.Actor, org auth.OrgID, subject string, names map[string]string) string {
	id, ok := strings.CutPrefix(subject, "person:")
	if !ok {
		return strings.Replace(subject, ":", " ", 1) // device sensor:sensor-1
	}
	if _, known := names[id]; !known {
		names[id] = subject
		if m, err := s.registry.Members.Member(ctx, actor, org, id); err == nil {
			names[id] = m.Name
		}
	}
	return names[id]
}

// changeAlert says how far somebody is with an alert.
func (s *server) changeAlert(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	_, err := s.Alerts.SetState(r.Context(), actor, f.Org.ID, r.PostFormValue("id"), r.PostFormValue("state"))
	if err != nil {
		return showRefusal(w, r, actor, err, s.showAlerts, said{})
	}
	return redirect(w, r, pageOf("/alerts", f.Org.ID, "show", r.PostFormValue("show")))
}
