package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// localTime is how a browser sends a datetime-local field.
const localTime = "2006-01-02T15:04"

// An incidentsPage lists incidents, shows the reach of a credential, and opens an incident.
type incidentsPage struct {
	frame
	said
	Of        auth.OrgID // "": the operator's
	Incidents []incident.Incident
	Reach     *exposure.Reach
	Form      []input
	Other     []input // for an incident without a credential
}

// incidentFrame returns the frame of a page about incidents, and whose they are. Without
// an organisation, an administrator gets the server's.
func (s *server) incidentFrame(r *http.Request, actor iam.Actor) (frame, auth.OrgID, error) {
	f, err := s.frame(r, actor)
	if actor.Admin && r.FormValue("org") == "" {
		return f, "", err
	}
	return f, f.Org.ID, err
}

func severityInput(value string) input {
	in := input{Name: "severity", Label: "Severity", Value: cmp.Or(value, "high")}
	for _, severity := range incident.Severities {
		in.Choices = append(in.Choices, choice{severity, severity})
	}
	return in
}

// reachTables is exposure.Reach.Tables for templates.
func reachTables(r exposure.Reach, x exposure.Exposure) []exposure.Table {
	return r.Tables(x, time.UTC, 50)
}

// reachCell marks up the times in a cell of those tables. Other columns hold users' text.
func reachCell(column, text string) any {
	if column == "When" || column == "First" || column == "Last" {
		return markTimes(text)
	}
	return text
}

// incidentsPage serves both the page and its form.
func (s *server) incidentsPage(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	ctx, p := r.Context(), incidentsPage{said: newSaid(r)}
	if p.frame, p.Of, err = s.incidentFrame(r, actor); err != nil {
		return err
	}
	if p.Incidents, err = s.Incidents.List(ctx, actor, p.Of); err != nil {
		return err
	}
	credential := r.FormValue("credential")
	since, err := formTime(r, "since")
	switch {
	case err != nil:
	case r.Method == http.MethodPost:
		var x incident.Incident
		in := incident.NewIncident{Title: posted(r, "title"), Kind: posted(r, "kind"), Severity: posted(r, "severity"), Credential: credential, Since: since}
		if x, err = s.Incidents.Open(ctx, actor, p.Of, in); err == nil {
			return leadTo(w, r, "/incidents/"+x.ID, p.Of, "")
		}
	case credential != "":
		var found exposure.Reach
		if found, err = s.Incidents.Reach.Explain(ctx, actor, p.Of, credential, since, time.Time{}); err == nil {
			p.Reach = &found
		}
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	since = cmp.Or(since, time.Now().Add(-exposure.DefaultPeriod))
	p.Form = []input{
		{Name: "credential", Label: "Credential", Value: credential, Max: 300, Hint: "Enter a device, an API key, an MQTT user or an e-mail address."},
		{Name: "since", Label: "Exposed since", Type: "datetime-local", Value: since.UTC().Format(localTime), At: newMoment(since)},
		{Name: "title", Label: "Title", Value: r.FormValue("title"), Max: 120, Hint: "It appears on the status page."},
		severityInput(r.FormValue("severity")),
	}
	p.Other = refill(r,
		input{Name: "kind", Label: "What happened", Choices: []choice{{incident.KindOutage, "An outage"}, {incident.KindExploit, "An exploit"}}},
		input{Name: "since", Label: "Began", Type: "datetime-local", Optional: true},
		input{Name: "title", Label: "Headline", Max: 120, Hint: "It appears on the status page."},
		severityInput(""),
	)
	return s.render(w, r, p.status(), "incidents.html", p)
}

// An incidentPage leads through one incident.
type incidentPage struct {
	frame
	said
	incident.Dossier
	Leads   bool // the viewer may act on it
	Mode    string
	Plan    incident.Containment
	Pending bool            // the plan has steps that KeepMQ can take
	Derived []string        // the credentials in it that can be spared
	Result  []incident.Step // of this request
	Text    string          // what was typed, after a refusal
}

// Severity returns the field that changes it.
func (p incidentPage) Severity() input { return severityInput(p.Incident.Severity) }

// incidentPage serves both the page and its forms.
func (s *server) incidentPage(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	ctx, id, p := r.Context(), r.PathValue("id"), incidentPage{said: newSaid(r), Mode: r.FormValue("mode"), Text: posted(r, "text")}
	var org auth.OrgID
	if p.frame, org, err = s.incidentFrame(r, actor); err != nil {
		return err
	}
	m := incident.Measures{LockOnly: p.Mode == "lock", Replace: p.Mode == "replace"}
	if r.Method == http.MethodPost {
		p.Result, err = s.changeIncident(r, actor, org, m)
		if err != nil {
			if err := p.refused(err); err != nil {
				return err
			}
		} else if !slices.ContainsFunc(p.Result, func(s incident.Step) bool { return s.Secret != "" || s.Error != "" }) {
			return leadTo(w, r, r.URL.Path, org, "saved")
		}
	}
	if p.Dossier, err = s.Incidents.Show(ctx, actor, org, id); err != nil {
		return err
	}
	p.Leads = (org == "" || p.may.Has(rbac.LockWrite)) && p.Incident.Credential != exposure.Name(actor.Principal)
	m.DryRun = true
	if p.Leads && p.Incident.Closed.IsZero() && p.Incident.Credential != "" {
		if p.Plan, err = s.Incidents.Contain(ctx, actor, org, id, m); err != nil {
			return err
		}
	}
	for _, step := range p.Plan.Steps {
		if step.State == incident.Planned {
			p.Pending = true
			if step.Credential != p.Incident.Credential && !slices.Contains(p.Derived, step.Credential) {
				p.Derived = append(p.Derived, step.Credential)
			}
		}
	}
	return s.render(w, r, p.status(), "incident.html", p)
}

func (s *server) changeIncident(r *http.Request, actor iam.Actor, org auth.OrgID, m incident.Measures) (_ []incident.Step, err error) {
	ctx, id, text := r.Context(), r.PathValue("id"), posted(r, "text")
	switch posted(r, "do") {
	case "contain":
		m.Spare = r.PostForm["spare"]
		c, err := s.Incidents.Contain(ctx, actor, org, id, m)
		return c.Steps, err
	case "undo":
		number, err := strconv.Atoi(posted(r, "step"))
		if err != nil {
			return nil, errs.E(errs.Invalid, "step must be a number")
		}
		step, err := s.Incidents.Undo(ctx, actor, org, id, number)
		return []incident.Step{step}, err
	case "lead":
		_, err = s.Incidents.Set(ctx, actor, org, id, actor.Principal.ID, "", time.Time{})
	case "severity":
		_, err = s.Incidents.Set(ctx, actor, org, id, "", posted(r, "severity"), time.Time{})
	case "update":
		_, err = s.Incidents.Update(ctx, actor, org, id, text)
	case "close":
		_, err = s.Incidents.Close(ctx, actor, org, id, text)
	default:
		_, err = s.Incidents.Note(ctx, actor, org, id, text)
	}
	return nil, err
}

func (s *server) incidentReport(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	x, err := s.Incidents.Get(r.Context(), actor, auth.OrgID(r.FormValue("org")), r.PathValue("id"))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Content-Disposition", `attachment; filename="incident-`+x.ID+`.zip"`)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Hour)) // else the usual one holds
	if err := s.Incidents.Report(r.Context(), actor, x.Org, x.ID, w); err != nil {
		s.log.Error("incident report cut", "err", err)
		panic(http.ErrAbortHandler) // so that the browser does not keep half a file
	}
	return nil
}

// incidentStatus shows the updates of an incident to anyone who has the link.
func (s *server) incidentStatus(w http.ResponseWriter, r *http.Request) error {
	status, err := s.Incidents.Status(r.Context(), r.PathValue("id"), r.PathValue("proof"))
	if err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "incident_status.html", struct {
		letterPage
		Status incident.Status
	}{Status: status})
}
