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
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// The kinds of triggers and actions. Each value is the name of the field that it needs.
var (
	automationTriggers = []choice{
		{"days", "On days of the week"}, {"monthly", "Monthly"}, {"once", "Once"},
		{"on_alarm", "When an alarm is raised"}, {"on_clear", "When an alarm clears"}, {"cron", "By a cron expression"},
	}
	automationActions = []choice{{"command", "Send a command"}, {"state", "Set desired state"}, {"report", "Mail a report"}}
	actionPermissions = map[string]string{"command": "command:publish", "state": "device:manage", "report": "event:receive"}
)

// automationDevices is the field for the devices that an automation acts on.
var automationDevices = deviceField{Name: "devices", Devices: maxNamed, Groups: 1, Type: true}

// The kinds that share fields, as values of input.When and input.Does.
const (
	atTimeOfDay = "days monthly once"
	onSchedule  = atTimeOfDay + " cron"
	onDevices   = "command state"
)

// An automationForm creates or changes an automation. It has the fields of all kinds of triggers and actions.
// Those of the chosen kinds are shown (see assets/people.css) and saved.
type automationForm struct {
	frame
	said
	Automation automation.Automation // zero for a new one
	Posted     bool                  // it comes back refused, with what was typed

	Name, When, Does            input
	TriggerFields, ActionFields []input
	Days, Contacts              []tick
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
	p.Name = input{Name: "name", Label: "Name", Value: d.Name, Max: 60}
	p.When = input{Name: "when", Label: "When", Value: chosenKind(automationTriggers, r.FormValue("when"), d), Choices: automationTriggers}
	p.Does = input{Name: "does", Label: "Action", Value: chosenKind(actions, r.FormValue("does"), d), Choices: actions}
	chosen := newDeviceChoice("", d.Group, d.Type)
	chosen.Devices = d.Devices
	p.ActionFields = deviceActionFields(d, s.deviceFinder(actor, p.Org).text(r.Context(), automationDevices, chosen))
	if err := s.addReportFields(r, actor, &p); err != nil {
		return err
	}
	if err := s.addTriggerFields(r, actor, &p); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "automation_form.html", p)
}

// withChoices turns a field into a list, unless there are no choices. A stored value stays even if it is not among the choices.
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
	in := input{Name: name, Label: label, Type: "duration", Optional: true, Folded: true, Hint: hint}
	if seconds != 0 {
		in.Value = formDuration(time.Duration(seconds) * time.Second)
	}
	return in
}

func (s *server) addTriggerFields(r *http.Request, actor iam.Actor, p *automationForm) error {
	d := p.Automation.Definition
	at := input{Name: "at", Label: "Time", Type: "time", When: atTimeOfDay}
	if clock, err := time.Parse("15:04", d.At); err == nil {
		at.Value = clock.Format("15:04") // a browser takes no 6:00
	}
	chosen, _ := weekly.ParseDays(d.Days)
	for i := range 7 {
		day := time.Weekday((i + 1) % 7)
		p.Days = append(p.Days, tick{"days", strings.ToLower(day.String()[:3]), day.String(), chosen[day]})
	}
	p.TriggerFields = []input{
		{Name: "monthly", Label: "Day of the month", Type: "whole", Value: strconv.Itoa(max(d.Monthly, 1)), When: "monthly",
			Hint: "In a shorter month, it runs on the last day."},
		{Name: "once", Label: "Date", Type: "date", Value: d.Once, When: "once"},
		at,
		{Name: "cron", Label: "Cron expression", Value: d.Cron, Example: "0 6-20 * * mon-fri", When: "cron"},
		secondsField("grace", "Latest start", d.GraceSeconds, "A run that is later than this is skipped. The default is 15 min, or a day for a report."),
	}
	rules, err := s.ruleChoices(r.Context(), actor, p.Org.ID)
	for _, when := range []string{"on_alarm", "on_clear"} {
		rule := input{Name: when, Label: "Alarm rule", Value: d.Rule(), When: when, Hint: "Muting an alarm does not stop its automations."}
		if when == p.When.Value {
			rule.Called = "alarm"
		}
		p.TriggerFields = append(p.TriggerFields, withChoices(rule, rules))
	}
	return optional(err)
}

func deviceActionFields(d automation.Definition, chosen string) []input {
	const on = `{"on": true}`
	devices := automationDevices.input("Devices", chosen)
	devices.Does = onDevices
	devices.Hint += " For an alarm, an empty field means the device that raised it."
	where := conditionInput(d.Where)
	where.Does, where.Example = onDevices, ""
	expires := secondsField("expires", "Expires after", d.ExpiresSeconds, "The command waits this long for an offline device. The default is at most 1 h.")
	expires.Does = "command"
	return []input{
		{Name: "command", Label: "Command", Value: d.Command, Max: 64, Does: "command"},
		{Name: "state", Label: "Desired values", Value: d.State, Example: on, Type: "area", Rows: 2, Max: 8192, Does: "state"},
		devices,
		{Name: "payload", Label: "Payload", Value: d.Payload, Example: on, Type: "area", Rows: 2, Max: 8192, Optional: true, Folded: true, Does: "command"},
		{Name: "until_cleared", Label: "And when the alarm clears", Value: d.UntilCleared, Example: `{"on": false}`, Type: "area", Rows: 2, Max: 8192,
			Hint: "This payload or state is sent when the alarm ends", Optional: true, Folded: true, When: "on_alarm", Does: onDevices},
		where,
		expires,
	}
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
	if p.Automation.ID == "" && csvsheet.UsesDecimalComma(r.Header.Get("Accept-Language")) {
		d.Decimal = "comma"
	}
	periods := []choice{{"", "What suits the schedule"}, {"day", "The last day"}, {"week", "The last week"}, {"month", "The last month"}}
	p.ActionFields = append(p.ActionFields,
		withChoices(input{Name: "report", Label: "Dashboard", Value: d.Report, Does: "report"}, dashboards),
		input{Name: "period", Label: "Period", Value: d.Period, Choices: periods, Folded: true, Does: "report"},
		input{Name: "decimal", Label: "Numbers in the files", Value: d.Decimal, Usual: "comma", Choices: []choice{{"", "1.5"}, {"comma", "1,5"}},
			Folded: true, Does: "report"})
	if !p.MayForAll("alert:write") {
		return nil
	}
	for _, name := range d.To {
		p.Contacts = append(p.Contacts, tick{"to", name, name, true})
	}
	contacts, err := s.Alerts.Contacts(r.Context(), actor, p.Org.ID)
	for _, c := range contacts {
		if c.Format == alert.Email && c.Name != "" && !slices.Contains(d.To, c.Name) {
			p.Contacts = append(p.Contacts, tick{"to", c.Name, c.Name, false})
		}
	}
	return optional(err)
}

// keepChosenFields returns the request without the fields of the kinds that are not chosen.
func keepChosenFields(r *http.Request) *http.Request {
	when, does := posted(r, "when"), posted(r, "does")
	r = r.Clone(r.Context())
	drop := func(chosen, kinds string, names ...string) {
		if chosen == "" || slices.Contains(strings.Fields(kinds), chosen) {
			return
		}
		for _, name := range names {
			r.PostForm.Del(name)
		}
	}
	for _, kind := range automationTriggers {
		drop(when, kind.Value, kind.Value)
	}
	drop(when, atTimeOfDay, "at")
	drop(when, "on_alarm", "until_cleared")
	drop(does, "command", "command", "payload", "expires")
	drop(does, "state", "state")
	drop(does, onDevices, "devices", "group", "type", "where", "until_cleared")
	drop(does, "report", "report", "period", "decimal", "to")
	if does != "report" {
		drop(when, onSchedule, "zone")
	} else if when != "" && !slices.Contains(strings.Fields(atTimeOfDay), when) && posted(r, "period") == "" {
		r.PostForm.Set("period", "day") // no schedule suggests one
	}
	return r
}

// missingField refuses a form that lacks the main field of a chosen kind. The browser does not insist on those.
func missingField(r *http.Request) error {
	when, does := posted(r, "when"), posted(r, "does")
	var mistakes iam.Mistakes
	for _, kind := range slices.Concat(automationTriggers, automationActions) {
		if (kind.Value == when || kind.Value == does) && posted(r, kind.Value) == "" {
			mistakes.Add(errs.E(errs.Invalid, "%s is missing", kind.Value))
		}
	}
	if slices.Contains(strings.Fields(atTimeOfDay), when) && posted(r, "at") == "" {
		mistakes.Add(errs.E(errs.Invalid, "at is missing"))
	}
	return mistakes.Err()
}

func postedAutomation(r *http.Request) (d automation.Definition, _ error) {
	for name, field := range map[string]*string{
		"name": &d.Name, "at": &d.At, "once": &d.Once, "cron": &d.Cron, "zone": &d.Zone, "on_alarm": &d.OnAlarm, "on_clear": &d.OnClear,
		"command": &d.Command, "payload": &d.Payload, "state": &d.State, "until_cleared": &d.UntilCleared,
		"where": &d.Where, "report": &d.Report, "period": &d.Period, "decimal": &d.Decimal,
	} {
		*field = strings.ReplaceAll(posted(r, name), "\r\n", "\n")
	}
	d.To = r.PostForm["to"]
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
	mistakes.Add(missingField(r))
	return d, mistakes.Err()
}

func (s *server) saveAutomation(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	ctx, warnings := warning.Collect(r.Context())
	x, err := s.storeAutomation(r.WithContext(ctx), actor, f.Org)
	if err != nil {
		return showRefusal(w, r, actor, err, s.showAutomationForm, automationForm{Posted: true})
	}
	if texts := warnings.Texts(); len(texts) > 0 {
		r.SetPathValue("id", x.ID)
		return s.showAutomation(w, r, actor, automationPage{said: said{Done: "Saved"}, Warnings: texts})
	}
	return leadTo(w, r, "/automations/"+x.ID, f.Org.ID, "saved")
}

func (s *server) storeAutomation(r *http.Request, actor iam.Actor, org records.Org) (old automation.Automation, err error) {
	r = keepChosenFields(r)
	d, err := postedAutomation(r)
	if err != nil {
		return old, err
	}
	if id := posted(r, "id"); id != "" {
		if old, err = s.Automations.Get(r.Context(), actor, org.ID, id); err != nil {
			return old, err
		}
	}
	chosen, err := s.deviceFinder(actor, org).posted(r, automationDevices, deviceChoice{Devices: old.Devices})
	if err != nil {
		return old, err
	}
	d.Devices, d.Group, d.Type, d.Paused = chosen.Devices, chosen.Group(), chosen.Type, old.Paused
	if old.ID == "" {
		return s.Automations.Create(r.Context(), actor, org.ID, d)
	}
	return s.Automations.Replace(r.Context(), actor, org.ID, old.ID, d)
}
