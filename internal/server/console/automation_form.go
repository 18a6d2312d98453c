package console

import (
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/base/errs"
	weekly "github.com/keepmq/keepmq/internal/base/hours"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// The kinds of triggers and actions. Each value is the name of the field that it needs.
var (
	automationTriggers = []choice{
		{"days", "On days of the week"}, {"monthly", "Monthly"}, {"once", "Once"},
		{"on_alarm", "An alarm is raised"}, {"on_clear", "An alarm clears"}, {"cron", "Cron"},
	}
	automationActions = []choice{{"command", "Send a command"}, {"state", "Set desired state"}, {"report", "Mail a report"}}
	actionPermissions = map[string]string{"command": "command:publish", "state": "device:manage", "report": "event:receive"}
)

// An automationForm creates or changes an automation. It has only the fields of one kind of trigger and action.
type automationForm struct {
	frame
	said
	Automation automation.Automation // zero for a new one
	Posted     bool                  // it comes back refused, with what was typed

	When, Action         string
	WhenTabs, ActionTabs []tab

	Name                        input
	TriggerFields, ActionFields []input
	MoreFields                  []input // folded away unless one has a value
	Days, Contacts              []tick
}

// OnAlarm reports whether the trigger is an alarm.
func (p automationForm) OnAlarm() bool { return strings.HasPrefix(p.When, "on_") }

// Unfolded reports whether MoreFields are shown at first.
func (p automationForm) Unfolded() bool {
	return p.Posted || slices.ContainsFunc(p.MoreFields, func(in input) bool { return in.Value != "" })
}

// chosenKind returns the kind that was asked for, or else that of an automation, or else the first.
func chosenKind(kinds []choice, asked string, d automation.Definition) string {
	chosen, fields := kinds[0].Value, resource.ObjectOf(d)
	for _, kind := range kinds {
		if kind.Value == asked {
			return asked
		}
		if fields.Has(kind.Value) {
			chosen = kind.Value
		}
	}
	return chosen
}

func (s *server) showAutomationForm(w http.ResponseWriter, r *http.Request, actor iam.Actor, p automationForm) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if id := r.FormValue("id"); id != "" {
		if p.Automation, err = s.Automations.Get(r.Context(), actor, p.Org.ID, id); err != nil {
			return err
		}
	}
	actions := slices.DeleteFunc(slices.Clone(automationActions), func(c choice) bool { return !p.May(actionPermissions[c.Value]) })
	if len(actions) == 0 {
		return errs.E(errs.Denied, "Your role does not allow you to have automations.")
	}
	d := p.Automation.Definition
	p.When, p.Action = chosenKind(automationTriggers, r.FormValue("when"), d), chosenKind(actions, r.FormValue("does"), d)
	tabFor := func(words, when, action string) tab {
		return tab{words, pageOf("/automations/form", p.Org.ID, "id", p.Automation.ID, "when", when, "does", action), when == p.When && action == p.Action}
	}
	for _, kind := range automationTriggers {
		p.WhenTabs = append(p.WhenTabs, tabFor(kind.Words, kind.Value, p.Action))
	}
	for _, kind := range actions {
		p.ActionTabs = append(p.ActionTabs, tabFor(kind.Words, p.When, kind.Value))
	}
	p.Name = input{Name: "name", Label: "Name", Value: d.Name, Max: 60}
	addAction := s.addDeviceActionFields
	if p.Action == "report" {
		addAction = s.addReportFields
	}
	if err := addAction(r, actor, &p); err != nil {
		return err
	}
	if err := s.addTriggerFields(r, actor, &p); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "automation_form.html", p)
}

// withChoices makes a field a list, unless there is nothing to choose from. A stored value stays even if it is not among them.
func withChoices(in input, choices []choice) input {
	if len(choices) == 0 {
		return in
	}
	if in.Optional {
		in.Choices = []choice{{"", "–"}}
	}
	if in.Value != "" && !slices.ContainsFunc(choices, func(c choice) bool { return c.Value == in.Value }) {
		in.Choices = append(in.Choices, choice{in.Value, in.Value})
	}
	in.Choices = append(in.Choices, choices...)
	return in
}

func secondsField(name, label string, seconds int64, hint string) input {
	in := input{Name: name, Label: label, Type: "duration", Optional: true, Hint: hint}
	if seconds != 0 {
		in.Value = formDuration(time.Duration(seconds) * time.Second)
	}
	return in
}

func (s *server) addTriggerFields(r *http.Request, actor iam.Actor, p *automationForm) error {
	d := p.Automation.Definition
	at := input{Name: "at", Label: "Time", Type: "time"}
	if clock, err := time.Parse("15:04", d.At); err == nil {
		at.Value = clock.Format("15:04") // a browser takes no 6:00
	}
	p.MoreFields = append(p.MoreFields, secondsField("grace", "Grace", d.GraceSeconds, "How late a run may start: 15 min if empty, or a day for a report."))
	switch p.When {
	case "days":
		p.TriggerFields = []input{at}
		chosen, _ := weekly.ParseDays(d.Days)
		for i := range 7 {
			day := time.Weekday((i + 1) % 7)
			p.Days = append(p.Days, tick{"days", strings.ToLower(day.String()[:3]), day.String(), chosen[day]})
		}
	case "monthly":
		day := input{Name: "monthly", Label: "Day of the month", Type: "whole", Value: strconv.Itoa(max(d.Monthly, 1)),
			Hint: "A shorter month uses its last day."}
		p.TriggerFields = []input{day, at}
	case "once":
		p.TriggerFields = []input{{Name: "once", Label: "Date", Type: "date", Value: d.Once}, at}
	case "cron":
		p.TriggerFields = []input{{Name: "cron", Label: "Cron expression", Value: d.Cron, Example: "0 6-20 * * mon-fri"}}
	default:
		rules, err := s.ruleChoices(r.Context(), actor, p.Org.ID)
		rule := input{Name: p.When, Label: "Alarm rule", Called: "alarm", Value: d.Rule(), Hint: "Muting an alarm does not stop its automations."}
		p.TriggerFields = []input{withChoices(rule, rules)}
		return optional(err)
	}
	return nil
}

func (s *server) addDeviceActionFields(r *http.Request, actor iam.Actor, p *automationForm) error {
	d := p.Automation.Definition
	content := func(name, label, value, example string) input {
		return input{Name: name, Label: label, Value: value, Example: example, Type: "area", Rows: 2, Max: 8192, Optional: name != "state"}
	}
	p.ActionFields = []input{content("state", "Desired values", d.State, `{"on": true}`)}
	p.MoreFields = []input{{Name: "where", Label: "Where", Value: d.Where, Max: 1000, Optional: true, Hint: "A condition, as in the list of devices."}}
	if p.Action == "command" {
		p.ActionFields = []input{{Name: "command", Label: "Command", Value: d.Command, Max: 64}, content("payload", "Payload", d.Payload, `{"on": true}`)}
		p.MoreFields = append(p.MoreFields, secondsField("expires", "Expires after", d.ExpiresSeconds, "How long it waits for a device: at most 1 h if empty."))
	}
	if p.When == "on_alarm" {
		p.ActionFields = append(p.ActionFields, content("until_cleared", "And when the alarm clears", d.UntilCleared, `{"on": false}`))
	}
	groups, err := s.groupChoices(r, actor, p.frame)
	if err != nil {
		return err
	}
	types, err := s.typeChoices(r, actor, p.frame)
	named := input{Name: "devices", Label: "Or these devices", Value: strings.Join(d.Devices, " "), Max: 20_000, Optional: true,
		Hint: "Each as type:name, with spaces between them."}
	if p.OnAlarm() {
		named.Hint += " If you choose no devices at all, it acts on the alarm's device."
	}
	p.ActionFields = append(p.ActionFields,
		withChoices(input{Name: "group", Label: "Devices of the group", Value: d.Group, Optional: true}, groups),
		withChoices(input{Name: "type", Label: "Devices of the type", Value: d.Type, Optional: true}, types),
		named)
	return err
}

func (s *server) addReportFields(r *http.Request, actor iam.Actor, p *automationForm) error {
	d := p.Automation.Definition
	all, err := s.Dashboards.List(r.Context(), actor, p.Org.ID)
	if optional(err) != nil {
		return err
	}
	var dashboards []choice
	for _, x := range all {
		value := x.ID
		if x.Definition.Name == d.Report {
			value = d.Report // which keeps the one that it has, of several with this name
		}
		dashboards = append(dashboards, choice{value, x.Definition.Name})
	}
	if d.Report == "" && csvsheet.UsesDecimalComma(r.Header.Get("Accept-Language")) {
		d.Decimal = "comma"
	}
	periods := []choice{{"", "What suits the schedule"}, {"day", "The last day"}, {"week", "The last week"}, {"month", "The last month"}}
	if p.When == "cron" || p.OnAlarm() {
		periods = periods[1:]
	}
	p.ActionFields = []input{
		withChoices(input{Name: "report", Label: "Dashboard", Value: d.Report}, dashboards),
		{Name: "period", Label: "Period", Value: d.Period, Choices: periods},
		{Name: "decimal", Label: "Numbers in the files", Value: d.Decimal, Choices: []choice{{"", "1.5"}, {"comma", "1,5"}}},
	}
	if !p.MayForAll("alert:write") {
		return nil
	}
	for _, name := range d.To {
		p.Contacts = append(p.Contacts, tick{"to", name, name, true})
	}
	contacts, err := s.alerts.Contacts(r.Context(), actor, p.Org.ID)
	for _, c := range contacts {
		if c.Format == alert.Email && c.Name != "" && !slices.Contains(d.To, c.Name) {
			p.Contacts = append(p.Contacts, tick{"to", c.Name, c.Name, false})
		}
	}
	return optional(err)
}

func postedAutomation(r *http.Request) (d automation.Definition, _ error) {
	for name, field := range map[string]*string{
		"name": &d.Name, "at": &d.At, "once": &d.Once, "cron": &d.Cron, "zone": &d.Zone, "on_alarm": &d.OnAlarm, "on_clear": &d.OnClear,
		"command": &d.Command, "payload": &d.Payload, "state": &d.State, "until_cleared": &d.UntilCleared,
		"group": &d.Group, "type": &d.Type, "where": &d.Where, "report": &d.Report, "period": &d.Period, "decimal": &d.Decimal,
	} {
		*field = strings.ReplaceAll(posted(r, name), "\r\n", "\n")
	}
	d.To, d.Devices = r.PostForm["to"], strings.Fields(strings.ReplaceAll(posted(r, "devices"), ",", " "))
	days := r.PostForm["days"]
	if len(days) < 7 {
		d.Days = strings.Replace(strings.Join(days, ","), "mon,tue,wed,thu,fri", "mon-fri", 1)
	}
	var mistakes iam.Mistakes
	monthly, err := postedInt(r, "monthly")
	mistakes.Add(err)
	grace, err := typedDuration("grace", posted(r, "grace"))
	mistakes.Add(err)
	expires, err := typedDuration("expires", posted(r, "expires"))
	mistakes.Add(err)
	d.Monthly, d.GraceSeconds, d.ExpiresSeconds = monthly, int64(math.Ceil(grace.Seconds())), int64(math.Ceil(expires.Seconds()))
	// Without its day, a schedule would run on all of them.
	if when := posted(r, "when"); when == "days" && len(days) == 0 || when == "monthly" && monthly == 0 || when == "once" && d.Once == "" {
		return d, errs.E(errs.Invalid, "%s: choose a day", when)
	}
	return d, mistakes.Err()
}

func (s *server) saveAutomation(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	ctx, warnings := warning.Collect(r.Context())
	x, err := s.storeAutomation(r.WithContext(ctx), actor, f.Org.ID)
	if err != nil {
		return showRefusal(w, r, actor, err, s.showAutomationForm, automationForm{Posted: true})
	}
	if texts := warnings.Texts(); len(texts) > 0 {
		r.SetPathValue("id", x.ID)
		return s.showAutomation(w, r, actor, automationPage{said: said{Done: "Saved"}, Warnings: texts})
	}
	return leadTo(w, r, "/automations/"+x.ID, f.Org.ID, "saved")
}

func (s *server) storeAutomation(r *http.Request, actor iam.Actor, org auth.OrgID) (automation.Automation, error) {
	d, err := postedAutomation(r)
	if err != nil {
		return automation.Automation{}, err
	}
	if posted(r, "id") == "" {
		return s.Automations.Create(r.Context(), actor, org, d)
	}
	old, err := s.Automations.Get(r.Context(), actor, org, posted(r, "id"))
	if err != nil {
		return old, err
	}
	d.Paused = old.Paused
	return s.Automations.Replace(r.Context(), actor, org, old.ID, d)
}
