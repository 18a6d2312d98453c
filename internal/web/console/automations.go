package console

import (
	"cmp"
	"net/http"
	"net/url"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
)

// An automationsPage lists the automations that the viewer sees.
type automationsPage struct {
	frame
	said
	Automations []automation.Automation
	Owners      map[string]string // the names of those who have personal ones
	Pages       pager
	Warnings    []string // from deleting one
}

func (s *server) showAutomations(w http.ResponseWriter, r *http.Request, actor iam.Actor, p automationsPage) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	after, next := r.URL.Query().Get("after"), ""
	p.Automations, next, err = s.Automations.List(r.Context(), actor, p.Org.ID, iam.Page{Limit: maxShown, After: after})
	if err != nil {
		return err
	}
	p.Owners = map[string]string{}
	names := map[string]string{actor.Principal.ID: "you"}
	for _, x := range p.Automations {
		if x.Personal {
			p.Owners[x.Owner] = s.whom(r.Context(), actor, p.Org.ID, x.Owner, names)
		}
	}
	p.Pages = pagerOf(after, next, "/automations", p.Org.ID)
	return s.render(w, r, p.status(), "automations.html", p)
}

// An automationPage shows one automation, its runs, and the results of the chosen or the latest one.
type automationPage struct {
	frame
	said
	Automation automation.Automation
	Warnings   []string // from saving, pausing or resuming it
	OwnerName  string
	Grace      string
	Runs       []automation.Run
	Chosen     automation.Run
	Pages      pager
	Address    string // for refreshing the runs
}

// DeviceField asks for the device of a run by hand.
func (automationPage) DeviceField() input {
	in := oneDevice("device").input("Device", "")
	in.Hint = "The automation runs as if this device had raised the alarm."
	return in
}

func (s *server) showAutomation(w http.ResponseWriter, r *http.Request, actor iam.Actor, p automationPage) (err error) {
	const runsShown = 10
	ctx, q := r.Context(), r.URL.Query()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	x, err := s.Automations.Get(ctx, actor, p.Org.ID, r.PathValue("id"))
	if err != nil {
		return err
	}
	p.Automation, p.Grace = x, formDuration(x.Grace())
	p.OwnerName = s.whom(ctx, actor, p.Org.ID, x.Owner, map[string]string{actor.Principal.ID: "You"})
	next := ""
	p.Runs, next, err = s.Automations.Runs(ctx, actor, p.Org.ID, x.ID, iam.Page{Limit: runsShown, After: q.Get("after")})
	if err != nil {
		return err
	}
	p.Pages = pagerOf(q.Get("after"), next, "/automations/"+x.ID, p.Org.ID)
	p.Address = pageOf("/automations/"+x.ID, p.Org.ID, "after", q.Get("after"), "run", q.Get("run"))
	if len(p.Runs) > 0 {
		p.Chosen, err = s.Automations.RunOf(ctx, actor, p.Org.ID, x.ID, cmp.Or(q.Get("run"), p.Runs[0].ID))
		if err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "automation.html", p)
}

// changeAutomation pauses, resumes, runs or deletes an automation.
func (s *server) changeAutomation(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	ctx, warnings := warning.Collect(r.Context())
	org, id := f.Org.ID, r.PathValue("id")
	back, done := "/automations/"+url.PathEscape(id), "saved"
	switch r.PostFormValue("do") {
	case "pause":
		_, err = s.Automations.Pause(ctx, actor, org, id)
	case "resume":
		_, err = s.Automations.Resume(ctx, actor, org, id)
	case "run":
		done = "tried"
		var device string
		if device, err = s.namedDevice(r, actor, org, "device"); err == nil {
			_, err = s.Automations.Start(ctx, actor, org, id, device, posted(r, "cleared") != "")
		}
	case "delete":
		back, done = "/automations", "deleted"
		err = s.Automations.Delete(ctx, actor, org, id)
	default:
		return s.notFound(w, r)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showAutomation, automationPage{})
	}
	switch texts := warnings.Texts(); {
	case len(texts) == 0:
		return leadTo(w, r, back, org, done)
	case done == "deleted":
		return s.showAutomations(w, r, actor, automationsPage{said: said{Done: "Deleted"}, Warnings: texts})
	default:
		return s.showAutomation(w, r, actor, automationPage{said: said{Done: "Saved"}, Warnings: texts})
	}
}
