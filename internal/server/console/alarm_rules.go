package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

// A ruleForm defines an alarm rule. It is empty for somebody who may not.
type ruleForm struct {
	Form     []input
	Channels []string // to propose, like the next two
	Types    []string
	Groups   []string
}

// A formSection is some fields of a form under a heading.
type formSection struct {
	Heading string
	Inputs  []input
}

// Sections returns the form's fields in the order in which people think of them.
func (f ruleForm) Sections() []formSection {
	named := func(names ...string) []input {
		return slices.DeleteFunc(slices.Clone(f.Form), func(in input) bool { return !slices.Contains(names, in.Name) })
	}
	return []formSection{
		{"What to watch", named("channel", "device", "type", "group", "where")},
		{"When it is an alarm", named("above", "below", "equals", "rate", "silent")},
		{"How to raise it", named("name", "severity", "delay", "hysteresis")},
	}
}

func formNumber(v *float64) string {
	if v == nil {
		return ""
	}
	return strconv.FormatFloat(*v, 'f', -1, 64)
}

func formDuration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return alarm.FormatDuration(d)
}

// ruleForm returns the form for a rule, with what was posted in place of its values. A rule without a name is new.
func (s *server) ruleForm(r *http.Request, actor iam.Actor, f frame, rule alarm.Rule) (x ruleForm, err error) {
	if !f.MayForAll("alert:write") || !f.MayForAll("event:receive") {
		return x, nil
	}
	reader, err := s.history.Reader(r.Context(), actor, f.Org.ID)
	if err != nil {
		return x, optional(err)
	}
	// The form works without proposals, so it does not depend on the store of readings.
	if fleet, err := reader.Fleet(r.Context(), selector.Selector{}); err == nil {
		x.Channels, _ = fleet.ChannelNames(r.Context())
		x.Channels = x.Channels[:min(len(x.Channels), maxChoices)]
	}
	if x.Types, err = s.typesInUse(r, actor, f, reader); err != nil {
		return x, err
	}
	if x.Groups, err = s.ownGroups(r, actor, f.Org.ID); err != nil {
		return x, err
	}
	if rule.Name == "" {
		x.Form = []input{{Name: "name", Label: "Name", Max: 80}}
	}
	x.Form = append(x.Form,
		input{Name: "channel", Label: "Channel", Value: rule.Channel, Hint: "A field of the events, such as celsius", Max: 200, List: "channels"},
		input{Name: "severity", Label: "Severity", Value: string(rule.Severity), Choices: []choice{{"medium", "Medium"}, {"high", "High"}, {"low", "Low"}}})
	if reader.Table.HasDevices() {
		x.Form = append(x.Form,
			input{Name: "device", Label: "Device", Value: rule.Source, Hint: "Leave empty for all devices", Max: 200, Optional: true},
			input{Name: "type", Label: "Or device type", Value: rule.Type, Max: 200, List: "types", Optional: true},
			input{Name: "group", Label: "Or group", Value: rule.Group, Max: 200, List: "groups", Optional: true},
			input{Name: "where", Label: "Where", Value: rule.Where, Hint: `Such as metadata.region = "north"`, Optional: true})
	} else {
		x.Form = append(x.Form, input{Name: "device", Label: "Topic", Value: rule.Source, Hint: "Leave empty for all topics", Max: 200, Optional: true})
	}
	var hysteresis *float64
	if rule.Hysteresis != 0 {
		hysteresis = &rule.Hysteresis
	}
	x.Form = refill(r, append(x.Form,
		input{Name: "above", Label: "Above", Value: formNumber(rule.Above), Optional: true},
		input{Name: "below", Label: "Below", Value: formNumber(rule.Below), Hint: "Fill in both for a range", Optional: true},
		input{Name: "equals", Label: "Or equals", Value: rule.Equals, Hint: "A text such as ON, a number, true or false", Max: 100, Optional: true},
		input{Name: "rate", Label: "Or change per minute", Value: formNumber(rule.Rate), Optional: true},
		input{Name: "silent", Label: "Or silent for", Value: formDuration(rule.Silent), Hint: "Such as 15m or 2h", Optional: true},
		input{Name: "delay", Label: "Delay", Value: formDuration(rule.For), Hint: "How long it must last, such as 10s", Optional: true},
		input{Name: "hysteresis", Label: "Hysteresis", Value: formNumber(hysteresis), Hint: "How far it must come back to clear", Optional: true},
	)...)
	return x, nil
}

// afterSaving returns the page that follows a saved rule: its own, if there is a warning to read.
func afterSaving(org auth.OrgID, rule alarm.Rule) string {
	if rule.Warning != "" {
		return pageOf("/alarm-rule", org, "name", rule.Name, "done", "saved")
	}
	return pageOf("/alarms", org, "done", "saved")
}

// A rulePage edits an alarm rule.
type rulePage struct {
	frame
	said
	ruleForm
	Rule alarm.Rule
}

// showRule shows a rule. Its name is no part of the path, where dots and slashes have a meaning.
func (s *server) showRule(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := rulePage{said: what}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Here = "/alarms" // for the navigation
	p.Nav = p.navigate(true)
	rules, err := s.alarms.Rules(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(rules, func(x alarm.Rule) bool { return x.Name == r.FormValue("name") })
	if i < 0 {
		return errs.E(errs.NotFound, "There is no such alarm rule.")
	}
	p.Rule = rules[i]
	if p.ruleForm, err = s.ruleForm(r, actor, p.frame, p.Rule); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "alarm_rule.html", p)
}

func (s *server) changeRule(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	r = collectWarnings(r)
	typed, err := postedRule(r)
	var saved alarm.Rule
	if err == nil {
		saved, err = s.alarms.Update(r.Context(), actor, org.ID, r.PostFormValue("name"), func(rule *alarm.Rule) { *rule = typed })
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showRule, said{})
	}
	return s.warnAndRedirect(w, r, actor, afterSaving(org.ID, saved))
}

func postedRule(r *http.Request) (alarm.Rule, error) {
	var bad error
	text := func(field string) string { return strings.TrimSpace(r.PostFormValue(field)) }
	number := func(field string) *float64 {
		v, err := strconv.ParseFloat(text(field), 64)
		if err == nil {
			return &v
		}
		if text(field) != "" {
			bad = errs.E(errs.Invalid, "%s must be a number with a decimal point, such as 21.5", field)
		}
		return nil
	}
	length := func(field string) time.Duration {
		d, err := duration.Parse(cmp.Or(text(field), "0"))
		if err != nil || d%time.Second != 0 {
			bad = errs.E(errs.Invalid, "%s must be a time with a unit, such as 10s, 15 min or 2d", field)
		}
		return d
	}
	rule := alarm.Rule{Name: text("name"), Channel: text("channel"), Source: text("device"), Type: text("type"), Group: text("group"),
		Where: text("where"), Equals: text("equals"), Severity: alert.Severity(text("severity")),
		Above: number("above"), Below: number("below"), Rate: number("rate"), Silent: length("silent"), For: length("delay"),
		Hysteresis: *cmp.Or(number("hysteresis"), new(0.0))}
	return rule, bad
}
