package console

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A deed is one thing to do with many devices, in words.
type deed struct {
	Do, Words string
	Text      string // what will happen
	Done      string // on its job
	Harms     bool   // devices are shut out, or gone
}

var deeds = []deed{
	{bulk.Disable, "Disable", "Their connections end at once, and they cannot reconnect until you enable them again.", "Disabling devices", true},
	{bulk.Enable, "Enable", "They can connect again with their existing tokens and certificates.", "Enabling devices", false},
	{bulk.Lock, "Lock out", "Their connections end at once, and they cannot reconnect until the lock ends.", "Locking devices out", true},
	{bulk.Group, "Add to a group", "People and keys limited to the group gain access to them.", "Adding devices to a group", false},
	{bulk.Restart, "Restart", "They are asked to restart, if they are managed: now, or when they connect next.", "Restarting devices", false},
	{bulk.Delete, "Delete", "This deletes them with their tokens, their certificates and their details. " + deletionWarning, "Deleting devices", true},
	{bulk.Erase, "Erase", "This deletes them with their history, alarms, alerts and retained messages. " + erasureWarning, "Erasing devices", true},
}

func deedOf(do string) (deed, bool) {
	for _, d := range deeds {
		if d.Do == do {
			return d, true
		}
	}
	return deed{}, false
}

// Deeds are what the person may do with many devices.
func (p devicesPage) Deeds() (all []choice) {
	for _, d := range deeds {
		if p.May(bulk.Actions[d.Do].String()) {
			all = append(all, choice{d.Do, d.Words})
		}
	}
	return all
}

// Hidden is what was asked for, to be sent with what is done then.
func (p devicesPage) Hidden() [][2]string { return hiddenFilter(p.Filter) }

func hiddenFilter(f bulk.Filter) (all [][2]string) {
	for _, x := range [][2]string{
		{"search", f.Search}, {"where", f.Where}, {"type", f.Type}, {"name", f.Prefix}, {"state", f.State}, {"group", f.Group}, {"gateway", f.Gateway},
	} {
		if x[1] != "" {
			all = append(all, x)
		}
	}
	return all
}

// A manyPage asks before something is done with many devices.
type manyPage struct {
	frame
	said
	Deed    deed
	Chosen  devices.Sample
	Devices []string
	All     bool // that Filter finds
	Filter  [][2]string
	Inputs  []input
}

// many asks whether something is to be done with many devices.
func (s *server) many(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showMany(w, r, actor, manyPage{}, r.URL.Query())
}

// wanted reads what is to be done with which devices.
func wanted(q url.Values) (n bulk.NewJob, err error) {
	n.Action = bulk.Action{Do: q.Get("do"), Group: q.Get("into"), Reason: strings.TrimSpace(q.Get("reason"))}
	if n.Action.Do == bulk.Lock && q.Get("hours") != "" {
		d, err := hours(q.Get("hours"))
		if err != nil {
			return n, err
		}
		if d > 0 {
			n.Action.Until = time.Now().Add(d)
		}
	}
	if q.Get("all") != "" {
		n.Filter = filterOf(q)
		return n, nil
	}
	if n.Devices, err = deviceNames(strings.Join(q["device"], "\n")); err == nil && len(n.Devices) == 0 {
		err = errs.E(errs.Invalid, "select devices first, or choose all matches")
	}
	return n, err
}

func (s *server) showMany(w http.ResponseWriter, r *http.Request, actor iam.Actor, p manyPage, q url.Values) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	n, err := wanted(q)
	if err != nil {
		return err
	}
	var ok bool
	if p.Deed, ok = deedOf(n.Action.Do); !ok || !p.May(bulk.Actions[n.Action.Do].String()) {
		return errs.E(errs.Denied, "Your role does not allow you to do that with devices.")
	}
	if p.Chosen, err = s.Jobs.Choose(ctx, actor, p.Org.ID, n); err != nil {
		return err
	}
	p.All, p.Devices, p.Filter = q.Get("all") != "", q["device"], hiddenFilter(n.Filter)
	switch n.Action.Do {
	case bulk.Lock:
		p.Inputs = []input{{Name: "reason", Label: "Reason", Value: n.Action.Reason, Hint: "Shown to the devices.", Max: 200}, {Name: "hours", Label: "For", Value: cmp.Or(q.Get("hours"), "24"), Choices: lockTimes}}
	case bulk.Group:
		groups, more, err := s.registry.Devices.Groups(ctx, actor, p.Org.ID, iam.Page{Limit: maxChoices})
		if err != nil {
			return err
		}
		in := input{Name: "into", Label: "Group", Value: n.Action.Group, Max: 36}
		for _, g := range groups {
			if auth.CheckName("group", g.ID) == nil && more == "" {
				in.Choices = append(in.Choices, choice{g.ID, nameOf(g)})
			}
		}
		if len(groups) == 0 {
			in.Hint = "There are no groups yet. Create one on the Groups page."
		}
		p.Inputs = []input{in}
	}
	return s.render(w, r, p.status(), "many.html", p)
}

// doMany begins the job that was asked for.
func (s *server) doMany(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	n, err := wanted(r.PostForm)
	if err != nil {
		return err
	}
	r = collectWarnings(r)
	j, err := s.Jobs.Begin(r.Context(), actor, org.ID, n)
	if err != nil {
		var p manyPage
		if err := p.refused(err); err != nil {
			return err
		}
		return s.showMany(w, r, actor, p, r.PostForm)
	}
	return s.warnAndRedirect(w, r, actor, pageOf("/devices/jobs/one", org.ID, "job", j.ID))
}

// A jobRow is a job in words.
type jobRow struct{ bulk.Job }

// Title is what it does.
func (j jobRow) Title() string { d, _ := deedOf(j.Action.Do); return d.Done }

// Looked is with how many devices it is through.
func (j jobRow) Looked() int64 { return j.Done + j.Failed }

// Runs reports whether it is not at its end.
func (j jobRow) Runs() bool { return j.State == bulk.Running }

// Which says with which devices it is done.
func (j jobRow) Which() string {
	switch n := len(j.Devices); n {
	case 0:
	case 1:
		return j.Devices[0].ID
	default:
		return j.Devices[0].ID + " and " + strconv.Itoa(n-1) + " more"
	}
	var with []string
	for _, f := range hiddenFilter(j.Filter) {
		with = append(with, strings.TrimPrefix(f[0]+" "+f[1], "where "))
	}
	if len(with) == 0 {
		return "all devices"
	}
	return "all with " + strings.Join(with, ", ")
}

// Standing is its state in a word. One that is through is not well if devices failed.
func (j jobRow) Standing() badge {
	switch {
	case j.State != bulk.Done || j.Failed == 0:
	case j.Done == 0:
		return badge{"bad", "failed"}
	default:
		return badge{"wait", "done in part"}
	}
	return badge{map[string]string{bulk.Running: "wait", bulk.Done: "good", bulk.Stopped: "bad"}[j.State], j.State}
}

// A jobsPage lists what was done with many devices.
type jobsPage struct {
	frame
	said
	Jobs  []jobRow
	Pages pager
}

func (s *server) jobs(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := jobsPage{frame: f}
	all, err := s.Jobs.Jobs(r.Context(), actor, p.Org.ID, r.URL.Query().Get("after"), devicesPerPage+1)
	if err != nil {
		return err
	}
	next := ""
	if len(all) > devicesPerPage {
		all = all[:devicesPerPage]
		next = all[devicesPerPage-1].ID
	}
	for _, j := range all {
		p.Jobs = append(p.Jobs, jobRow{j})
	}
	p.Pages = pageAfter(r, next)
	return s.render(w, r, http.StatusOK, "jobs.html", p)
}

// A jobPage shows how far a job has come, and with which devices it could not do it.
type jobPage struct {
	frame
	said
	Job      jobRow
	Failures []bulk.Failure
	Address  string
}

// Needs is the permission that it takes to cancel the job.
func (p jobPage) Needs() string { return bulk.Actions[p.Job.Action.Do].String() }

func (s *server) job(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := jobPage{frame: f, said: newSaid(r)}
	if p.Job.Job, p.Failures, err = s.Jobs.Job(r.Context(), actor, p.Org.ID, r.URL.Query().Get("job")); err != nil {
		return err
	}
	p.Address = pageOf("/devices/jobs/one", p.Org.ID, "job", p.Job.ID)
	return s.render(w, r, p.status(), "job.html", p)
}

func (s *server) cancelJob(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	if err := s.Jobs.Cancel(r.Context(), actor, org.ID, r.PostFormValue("job")); err != nil {
		return err
	}
	return redirect(w, r, pageOf("/devices/jobs/one", org.ID, "job", r.PostFormValue("job")))
}
