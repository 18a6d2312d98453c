package automation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/schedule"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// nextShown is how many of its next times an automation shows.
const nextShown = 5

// An Automation is a Definition with its owner and its state. The API uses its JSON.
type Automation struct {
	ID string `json:"id"`
	Definition
	Owner    string      `json:"owner" doc:"Whose rights it runs with, as KIND:ID."`
	Personal bool        `json:"personal,omitempty" doc:"Its owner is limited to groups, or it reports to its owner. Nobody else can change it."`
	Within   []string    `json:"within,omitempty" doc:"It reaches only the devices of these groups."`
	Trigger  string      `json:"trigger" doc:"In words."`
	Action   string      `json:"action" doc:"In words."`
	Problem  string      `json:"problem,omitempty" doc:"Why it cannot run, or why it was paused."`
	Next     []time.Time `json:"next,omitempty" doc:"Its next five times, with the offset of its zone."`
	LastRun  *Run        `json:"last_run,omitempty"`

	NeedsDevice bool `json:"needs_device,omitempty" doc:"It acts on the alarm's device, so a run by hand must name one."`
	Manageable  bool `json:"-"` // the caller may pause, resume, start and delete it
	Editable    bool `json:"-"`
}

// Get returns an automation by its ID or name.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (Automation, error) {
	ctx = iam.ForOrg(ctx, org)
	x, err := s.find(ctx, a, org, name)
	if err != nil {
		return Automation{}, err
	}
	return s.show(ctx, a, x)
}

// List returns a page of the automations that the actor may see, sorted by name.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID, page iam.Page) (_ []Automation, next string, _ error) {
	ctx = iam.ForOrg(ctx, org)
	only, err := s.visibleOwner(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	size, err := page.Size()
	if err != nil {
		return nil, "", err
	}
	after, err := page.Position("automations", 2)
	if err != nil {
		return nil, "", err
	}
	const rest = `org = $1 AND (name, namespace) > ($2, $3) AND $4 IN ('', owner) ORDER BY name, namespace LIMIT $5`
	found, err := readRecords(ctx, s.cfg.DB, rest, org, after[0], after[1], only, size+1)
	if err != nil {
		return nil, "", outage.Wrap(err)
	}
	found, next = iam.Cut(found, size, func(x record) string { return iam.Cursor("automations", x.Name, x.namespace) })
	all := make([]Automation, len(found))
	for i := range found {
		all[i], err = s.show(ctx, a, &found[i])
		if err != nil {
			return nil, "", err
		}
	}
	if only != "" {
		warning.From(ctx).Add("you see only your own automations")
	}
	return all, next, nil
}

func (s *Service) show(ctx context.Context, a iam.Actor, x *record) (Automation, error) {
	problem := s.checkRunnable(ctx, x)
	if problem != nil && !isRefusal(problem) {
		return Automation{}, outage.Wrap(problem)
	}
	shown := Automation{
		ID:          x.id,
		Definition:  x.Definition,
		Owner:       x.ownerName(),
		Personal:    x.isPersonal(),
		Within:      x.within(),
		Trigger:     x.triggerWords(),
		Action:      x.actionWords(),
		Problem:     x.reason,
		Next:        x.nextTimes(),
		NeedsDevice: x.actsOnAlarmDevice(),
		Manageable:  s.mayManage(ctx, a, x) == nil,
	}
	shown.Editable = shown.Manageable && (!shown.Personal || shown.Owner == accountName(a.Principal))
	if problem != nil && x.reason == "" {
		shown.Problem = errs.Message(problem)
	}
	if errors.Is(problem, errOwnerGone) && shown.Problem == errs.Message(errOwnerGone) {
		var err error
		shown.Problem, err = s.whyOwnerIsGone(ctx, x)
		if err != nil {
			return Automation{}, outage.Wrap(err)
		}
	}
	last, err := s.latestRuns(ctx, x, iam.Behind, 1)
	if len(last) > 0 {
		shown.LastRun = &last[0]
	}
	return shown, outage.Wrap(err)
}

// checkRunnable returns a refusal if x cannot run. It also updates the name of the dashboard in x.
func (s *Service) checkRunnable(ctx context.Context, x *record) error {
	if x.Report != "" {
		name, err := s.cfg.Dashboards.NameOf(ctx, x.org, x.Dashboard)
		if isRefusal(err) {
			return errs.E(errs.Conflict, "its dashboard was deleted; choose another")
		}
		if err != nil {
			return err
		}
		x.Report = name
	}
	if _, err := s.ownerRights(ctx, x); err != nil || x.Rule() == "" {
		return err
	}
	_, err := s.cfg.Alarms.RuleSelector(ctx, x.owner.Actor(), x.org, x.Rule())
	return err
}

func (x *record) nextTimes() (all []time.Time) {
	times, err := schedule.Parse(x.Spec)
	if err != nil || x.next.IsZero() {
		return nil
	}
	for t := times.Next(x.next.Add(-time.Second)); !t.IsZero() && len(all) < nextShown; t = times.Next(t) {
		all = append(all, t)
	}
	return all
}

func (x *record) triggerWords() string {
	switch {
	case x.UntilCleared != "":
		return "when " + safetext.Quote(x.OnAlarm) + " is raised, and when it clears"
	case x.OnAlarm != "":
		return "when " + safetext.Quote(x.OnAlarm) + " is raised"
	case x.OnClear != "":
		return "when " + safetext.Quote(x.OnClear) + " clears"
	}
	return x.Words()
}

func (x *record) actionWords() string {
	targets := x.selector().String()
	switch {
	case x.actsOnAlarmDevice():
		targets = "the alarm's device"
	case x.NamesDevices:
		targets = cmp.Or(firstFew(x.Devices), "deleted devices")
	}
	switch {
	case x.Command != "":
		return "send " + x.Command + " to " + targets
	case x.State != "":
		return "set the desired state of " + targets
	}
	period := "the last " + x.period()
	if x.coversDaysSinceLastRun() {
		period = "the days since its last run"
	}
	return "mail " + safetext.Quote(x.Report) + " for " + period + " to " + cmp.Or(firstFew(x.To), "its owner")
}

func firstFew(names []string) string {
	const few = 3
	return listOf(names[:min(len(names), few)], len(names))
}

// listOf joins the first of n names, and counts the others.
func listOf(first []string, n int) string {
	if n <= len(first) {
		return strings.Join(first, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(first, ", "), n-len(first))
}

// Runs returns a page of an automation's runs, the latest first.
func (s *Service) Runs(ctx context.Context, a iam.Actor, org auth.OrgID, name string, page iam.Page) (all []Run, next string, _ error) {
	ctx = iam.ForOrg(ctx, org)
	x, err := s.find(ctx, a, org, name)
	if err != nil {
		return nil, "", err
	}
	size, err := page.Size()
	if err != nil {
		return nil, "", err
	}
	before, err := page.Position("runs", 1)
	if err != nil {
		return nil, "", err
	}
	all, err = s.latestRuns(ctx, x, min(cmp.Or(before[0], iam.Behind), iam.Behind), size+1)
	all, next = iam.Cut(all, size, func(r Run) string { return iam.Cursor("runs", r.ID) })
	return all, next, outage.Wrap(err)
}

func (s *Service) latestRuns(ctx context.Context, x *record, before string, limit int) (all []Run, _ error) {
	runs, err := readRuns(ctx, s.cfg.DB, `org = $1 AND automation = $2 AND id < $3 ORDER BY id DESC LIMIT $4`, x.org, x.id, before, limit)
	if err != nil {
		return nil, err
	}
	for _, r := range runs {
		if _, err := s.recount(ctx, &r); err != nil {
			return nil, err
		}
		shown := r.shown()
		if x.actsOnAlarmDevice() && r.Targets == 1 {
			const q = `SELECT COALESCE(MIN(type || ':' || device), '') FROM automation_run_device WHERE org = $1 AND run = $2`
			shown.Device, err = store.Value[string](ctx, s.cfg.DB, q, r.org, r.id)
			if err != nil {
				return nil, err
			}
		}
		all = append(all, shown)
	}
	return all, nil
}

// maxResults is how many devices a run lists. Its broadcast lists all commands.
const maxResults = 100

// A RunResult says what became of one command, change of state or e-mail.
type RunResult struct {
	Target string `json:"target" doc:"A device as TYPE:ID, or a contact."`
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
}

// RunOf returns one run of an automation with its Results.
func (s *Service) RunOf(ctx context.Context, a iam.Actor, org auth.OrgID, name, id string) (Run, error) {
	ctx = iam.ForOrg(ctx, org)
	x, err := s.find(ctx, a, org, name)
	if err != nil {
		return Run{}, err
	}
	found, err := readRuns(ctx, s.cfg.DB, `org = $1 AND automation = $2 AND id = $3`, org, x.id, iam.Clip(id))
	if err != nil {
		return Run{}, outage.Wrap(err)
	}
	if len(found) == 0 || id == x.switchedID() {
		return Run{}, errs.E(errs.NotFound, "run %q not found; an automation keeps its last %d", iam.Clip(id), keptRuns)
	}
	r := &found[0]
	if _, err := s.recount(ctx, r); err != nil {
		return Run{}, outage.Wrap(err)
	}
	shown := r.shown()
	switch {
	case r.Broadcast != "":
		shown.Results, err = s.commandResults(ctx, a, r)
	case r.Mails > 0:
		shown.Results, err = s.mailResults(ctx, r)
	default:
		shown.Results, err = s.deviceResults(ctx, r)
	}
	return shown, outage.Wrap(err)
}

// commandResults returns the first commands of a run, those with the worst status first.
func (s *Service) commandResults(ctx context.Context, a iam.Actor, r *run) (all []RunResult, err error) {
	if r.LeftOn > 0 { // those have no command
		all, err = s.deviceResults(ctx, r)
		if err != nil {
			return nil, err
		}
	}
	for _, status := range slices.Backward(command.Statuses()) {
		if r.Counts[string(status)] == 0 || len(all) == maxResults {
			continue
		}
		filter := command.Filter{Broadcast: r.Broadcast, Status: status}
		found, _, err := s.cfg.Commands.Find(ctx, a, r.org, filter, iam.Page{Limit: maxResults - len(all)})
		if err != nil && !isRefusal(err) { // old commands are deleted
			return nil, err
		}
		for _, c := range found {
			all = append(all, RunResult{Target: c.Device.Type + ":" + c.Device.ID, Status: string(c.Status), Reason: cmp.Or(c.Reason, c.Doubt.Explain())})
		}
	}
	return all, nil
}

func (s *Service) mailResults(ctx context.Context, r *run) (all []RunResult, _ error) {
	mails, err := s.cfg.Alerts.ReportMails(ctx, r.org, r.id)
	for _, m := range mails {
		all = append(all, RunResult{Target: cmp.Or(m.Contact, "its owner"), Status: mailStatuses[m.State], Reason: m.Error})
	}
	if lost := r.Targets - len(mails); lost > 0 && r.Counts[statusFailed] >= lost {
		all = append(all, RunResult{Target: fmt.Sprint(lost, " more"), Status: statusFailed, Reason: "the contact was deleted or renamed"})
	}
	return all, err
}

func (s *Service) deviceResults(ctx context.Context, r *run) ([]RunResult, error) {
	const q = `SELECT type || ':' || device, problem FROM automation_run_device WHERE org = $1 AND run = $2 ORDER BY problem = '', 1 LIMIT $3`
	all, err := store.Collect(ctx, s.cfg.DB, func(x *RunResult) []any { return []any{&x.Target, &x.Reason} }, q, r.org, r.id, maxResults)
	for i, x := range all {
		switch {
		case x.Reason != "":
			all[i].Status = statusFailed
		case r.Counts[statusSet] > 0:
			all[i].Status = statusSet
		default:
			all[i].Status = r.state()
		}
	}
	return all, err
}
