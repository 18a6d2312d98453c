package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// A ruleForm defines an alarm rule. Its Form is empty for somebody who may not.
type ruleForm struct {
	Form       []input  // the sentence, the name, and the folded settings
	Escalation []input  // more people, and the steps
	Channels   []choice // to propose
	People     addressBook
	Recording  bool // the history, which rules watch, is on
	Preview    rulePreview

	// These also serve those who get no form.
	Labels    alarm.Labels
	SendsMail bool
}

// Field returns the field of the form that has this name.
func (f ruleForm) Field(name string) input {
	return f.Form[slices.IndexFunc(f.Form, func(in input) bool { return in.Name == name })]
}

// ruleDevices is the field for the devices of a rule.
var ruleDevices = deviceField{Name: "devices", Devices: 1, Groups: 1, Type: true, All: true, Topics: true}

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

// linkedRule returns the new rule that a link "Add an alarm" asks for. A rule has one scope, so the narrowest wins.
func linkedRule(q url.Values) alarm.Rule {
	rule := alarm.Rule{Channel: q.Get("channel")}
	switch {
	case q.Get("device") != "":
		rule.Source = q.Get("device")
	case q.Get("group") != "":
		rule.Group = q.Get("group")
	default:
		rule.Type = q.Get("type")
	}
	return rule
}

// ruleForm returns the form for a rule, with what was posted in place of its values. A rule without a name is new.
func (s *server) ruleForm(r *http.Request, actor iam.Actor, f frame, rule alarm.Rule) (x ruleForm, err error) {
	ctx := r.Context()
	x.SendsMail = s.registry.People.SendsMail()
	if !f.MayForAll("event:receive") {
		return x, nil
	}
	reader, err := s.History.Reader(ctx, actor, f.Org.ID)
	if err != nil {
		return x, optional(err)
	}
	if x.Labels, err = reader.AllDisplays(ctx); err != nil || !f.MayForAll("alert:write") {
		return x, optional(err)
	}
	x.Recording = reader.Enabled
	names, _ := channelsInScope(ctx, reader, rule) // the form works without proposals
	x.Channels = channelChoices(names, x.Labels, rule)
	if rule.Channel == "" && len(names) == 1 {
		rule.Channel = names[0]
	}
	if x.People, err = s.addressBook(ctx, actor, f.Org.ID); err != nil {
		return x, err
	}
	x.Preview = s.previewOf(r, actor, f.Org, rule)
	// The field has the label, if saving the form turns that into the same channel again.
	labelled := rule
	label, channelUnit := x.Labels.Of(rule)
	labelled.Channel = label
	if meant, err := s.Alarms.ChannelFor(ctx, actor, f.Org.ID, labelled); err == nil && meant == rule.Channel {
		rule = labelled
	}
	chosen := s.deviceFinder(actor, f.Org).text(ctx, ruleDevices, newDeviceChoice(rule.Source, rule.Group, rule.Type))
	rule.Policy = renamed(rule.Policy, x.People.textFor)
	x.Form = refill(r, ruleFields(rule, chosen, channelUnit, reader.Table.HasDevices())...)
	x.Escalation = refill(r, escalationFields(rule.Policy)...)
	return x, nil
}

// channelsInScope returns the names of the channels that a rule's device, type or group has.
func channelsInScope(ctx context.Context, reader *history.Reader, rule alarm.Rule) ([]string, error) {
	fleet, err := reader.Fleet(ctx, selector.Selector{Type: rule.Type, Group: rule.Group})
	if err != nil {
		return nil, err
	}
	if rule.Source != "" {
		if fleet, err = fleet.Only(ctx, []string{rule.Source}); err != nil {
			return nil, err
		}
	}
	return fleet.ChannelNames(ctx)
}

// channelChoices proposes channels by their labels, or by their names where they share one.
func channelChoices(names []string, labels alarm.Labels, rule alarm.Rule) (all []choice) {
	uses := map[string]int{}
	for _, name := range names[:min(len(names), maxChoices)] {
		rule.Channel = name
		label, _ := labels.Of(rule)
		uses[strings.ToLower(label)]++
		all = append(all, choice{label, name})
	}
	for i, c := range all {
		if uses[strings.ToLower(c.Value)] > 1 || slices.Contains(names, c.Value) {
			all[i] = choice{c.Words, c.Value}
		}
	}
	return all
}

func ruleFields(rule alarm.Rule, chosen, channelUnit string, hasDevices bool) []input {
	devices := ruleDevices.optional("Devices", chosen, allDevices)
	if !hasDevices {
		devices = input{Name: ruleDevices.Name, Label: "Topic", Called: "device", Value: chosen, Max: 200, Optional: true, Placeholder: "all topics"}
	}
	is, value := comparisonOf(rule)
	form := []input{
		{Name: "channel", Label: "Channel", Value: rule.Channel, Placeholder: "channel", Max: 200, List: "channels"},
		devices,
		{Name: "is", Label: "Comparison", Value: is, Choices: comparisons},
		{Name: "value", Label: "Value", Called: "above,below,equals,rate,silent", Value: value, Max: 100, Placeholder: "value",
			Hint: "Write a range as 2 to 8, and a time as 10 min", Example: "-15.5"},
		{Name: "unit", Label: "Unit", Value: rule.Unit, Max: history.MaxUnit, Optional: true, Placeholder: cmp.Or(channelUnit, "unit")},
		{Name: "notify1", Label: "Person or address", Called: "notify", Value: cmp.Or(rule.Notify...), List: "contacts", Optional: true,
			Placeholder: "name or e-mail address", Hint: "Leave this empty to tell every contact that gets alarms of this severity."},
	}
	if rule.Name == "" {
		form = append(form, input{Name: "name", Label: "Name", Max: 80, Optional: true, Hint: "People see it in their messages", Example: "Too warm"})
	}
	var hysteresis *float64
	if rule.Hysteresis != 0 {
		hysteresis = &rule.Hysteresis
	}
	more := []input{
		{Name: "severity", Label: "Severity", Value: string(rule.Severity), Choices: []choice{{"medium", "Medium"}, {"high", "High"}, {"low", "Low"}}},
		{Name: "delay", Label: "Delay", Type: "duration", Value: formDuration(rule.For), Optional: true,
			Hint: "The alarm is raised only if the condition lasts this long", Example: "10 min"},
		{Name: "hysteresis", Label: "Hysteresis", Type: "number", Value: formNumber(hysteresis), Optional: true,
			Hint: "The alarm ends only when the value is back inside the limit by this much."},
		hoursInput("Active hours", rule.Hours),
	}
	if hasDevices {
		more = append(more, conditionInput(rule.Where))
	}
	return append(form, folded(more...)...)
}

// conditionInput is the field that narrows down the devices of a deviceField.
func conditionInput(where string) input {
	return input{Name: "where", Label: "Device condition", Value: where, Max: selector.MaxLength, Optional: true, Folded: true,
		Hint: "Only devices that meet this condition are included", Example: `metadata.region = "north"`}
}

// afterSaving returns the page that follows a saved rule: its own, if there is a warning to read.
func afterSaving(org auth.OrgID, rule alarm.Rule) string {
	if rule.Warning != "" || rule.Audience.Warning != "" {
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
	rules, err := s.Alarms.Rules(r.Context(), actor, p.Org.ID)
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
	ctx := r.Context()
	typed, err := s.postedRule(r, actor, org)
	if err != nil {
		return showRefusal(w, r, actor, err, s.showRule, said{})
	}
	saved, err := s.saveWithContacts(ctx, actor, org.ID, typed, func(typed alarm.Rule) (alarm.Rule, error) {
		return s.Alarms.Update(ctx, actor, org.ID, r.PostFormValue("name"), func(rule *alarm.Rule) {
			if !r.PostForm.Has("hours") { // the form was opened before it had a policy's fields
				typed.Policy = rule.Policy
			}
			*rule = typed
		})
	})
	if err != nil {
		return showRefusal(w, r, actor, err, s.showRule, said{})
	}
	return s.warnAndRedirect(w, r, actor, afterSaving(org.ID, saved))
}

// createRule saves the posted rule. One without a name is called after its condition.
func (s *server) createRule(r *http.Request, actor iam.Actor, org records.Org) (alarm.Rule, error) {
	rule, err := s.postedRule(r, actor, org)
	if err != nil {
		return rule, err
	}
	if rule.Name == "" && !rule.HasCondition() {
		return rule, errs.E(errs.Invalid, "value is missing")
	}
	if rule.Name == "" {
		rule.Name = safetext.Chars(rule.PublicCondition(), 80)
	}
	return s.saveWithContacts(r.Context(), actor, org.ID, rule, func(rule alarm.Rule) (alarm.Rule, error) {
		return s.Alarms.Create(r.Context(), actor, org.ID, rule)
	})
}

// storedSource returns the device or the topic of the rule that the form edits. That device may have been deleted since.
func (s *server) storedSource(r *http.Request, actor iam.Actor, org auth.OrgID) (deviceChoice, error) {
	if !strings.ContainsAny(posted(r, ruleDevices.Name)+posted(r, "device"), ":/ ") {
		return deviceChoice{}, nil // the form shows such a device with its type
	}
	rules, err := s.Alarms.Rules(r.Context(), actor, org)
	for _, rule := range rules {
		if rule.Name == r.PostFormValue("name") {
			return newDeviceChoice(rule.Source, "", ""), nil
		}
	}
	return deviceChoice{}, optional(err)
}

// postedRule reads the form, in which the channel may be a label. The policy may have addresses that are no contacts yet.
func (s *server) postedRule(r *http.Request, actor iam.Actor, org records.Org) (rule alarm.Rule, err error) {
	ctx := r.Context()
	stored, err := s.storedSource(r, actor, org.ID)
	if err != nil {
		return rule, err
	}
	book, err := s.addressBook(ctx, actor, org.ID)
	if err != nil {
		return rule, err
	}
	chosen, err := s.deviceFinder(actor, org).posted(r, ruleDevices, stored)
	if err != nil && errs.CodeOf(err) != errs.Invalid {
		return rule, err
	}
	var mistakes iam.Mistakes
	mistakes.Add(err)
	rule = alarm.Rule{Name: posted(r, "name"), Channel: posted(r, "channel"), Source: chosen.Device(), Type: chosen.Type, Group: chosen.Group(),
		Where: posted(r, "where"), Unit: posted(r, "unit"), Severity: alert.Severity(posted(r, "severity"))}
	mistakes.Add(postedComparison(r, &rule))
	rule.For, err = typedSeconds("delay", posted(r, "delay"))
	mistakes.Add(err)
	hysteresis, err := optionalNumber("hysteresis", posted(r, "hysteresis"))
	mistakes.Add(err)
	rule.Hysteresis = *cmp.Or(hysteresis, new(0.0))
	policy, err := postedPolicy(r)
	mistakes.Add(err)
	rule.Policy = renamed(policy, book.nameFor)
	rule.Channel, err = s.Alarms.ChannelFor(ctx, actor, org.ID, rule)
	if err != nil && errs.CodeOf(err) != errs.Invalid {
		return rule, err
	}
	mistakes.Add(err)
	return rule, mistakes.Err()
}
