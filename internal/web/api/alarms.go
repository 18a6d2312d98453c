package api

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

func (s *server) alarmRoutes(r router) {
	get(r, "/orgs/{org}/alarm-rules", "list-alarm-rules", "List alarm rules", byOrg(s.Alarms.Rules, listOf(alarmRuleOf)))
	create(r, "/orgs/{org}/alarm-rules", "create-alarm-rule", "Create an alarm rule", s.createAlarmRule)
	update(r, "/orgs/{org}/alarm-rules/{name}", "update-alarm-rule", "Change an alarm rule", s.updateAlarmRule)
	replace(r, "/orgs/{org}/alarm-rules/{name}", "put-alarm-rule", "Replace all settings of an alarm rule, except its name", s.putAlarmRule)
	remove(r, "/orgs/{org}/alarm-rules/{name}", "delete-alarm-rule", "Delete an alarm rule, and clear its alarms",
		doByID[InAlarmRule](s.Alarms.Delete))
	get(r, "/orgs/{org}/alarms", "list-alarms", "List alarms, active ones first", s.listAlarms)
	get(r, "/orgs/{org}/alarm-export", "export-alarms", "Export the list of alarms as CSV for a spreadsheet", s.exportAlarms)
	get(r, "/orgs/{org}/alarms/{id}", "get-alarm", "Show an alarm", byID[InAlarm](s.Alarms.Get, same[alarm.Alarm]))
	act(r, "/orgs/{org}/alarms/{id}/acknowledge", "acknowledge-alarm", "Acknowledge an alarm", s.acknowledgeAlarm)
	act(r, "/orgs/{org}/alarms/acknowledge", "acknowledge-alarms", "Acknowledge all active alarms of a rule", s.acknowledgeAlarms)
	act(r, "/orgs/{org}/alarms/acknowledge/preview", "preview-acknowledgement", "Count the alarms that would be acknowledged", s.previewAcknowledgement)
}

// AlarmRule is a condition on a channel: above, below, both for a range, rate, equals, or silence.
type AlarmRule struct {
	Name       string   `json:"name" maxLength:"80"`
	Channel    string   `json:"channel" maxLength:"200"`
	Device     string   `json:"device,omitempty" maxLength:"200" doc:"Default: every device with the channel."`
	Type       string   `json:"type,omitempty" maxLength:"200" doc:"Only the devices of this type."`
	Group      string   `json:"group,omitempty" maxLength:"200" doc:"Only the devices that are in this group at the time."`
	Where      string   `json:"where,omitempty" doc:"Only the devices that meet this condition at the time."`
	Above      *float64 `json:"above,omitempty"`
	Below      *float64 `json:"below,omitempty"`
	Rate       *float64 `json:"rate,omitempty" doc:"Change per minute, up or down."`
	Equals     string   `json:"equals,omitempty" maxLength:"100" doc:"A text in any letter case, a number, true or false."`
	Silent     int64    `json:"silent_seconds,omitempty" minimum:"0" maximum:"31622400" doc:"Time without a reading."`
	For        int64    `json:"for_seconds,omitempty" minimum:"0" maximum:"31622400" doc:"How long the condition must hold."`
	Hysteresis float64  `json:"hysteresis,omitempty" doc:"How far the value must come back for the alarm to clear."`
	Unit       string   `json:"unit,omitempty" maxLength:"16" doc:"Of its numbers, which are converted to each type's unit. Default: the channel's."`
	Severity   string   `json:"severity,omitempty" enum:"low,medium,high" doc:"Default: medium."`
	Condition  string   `json:"condition,omitempty" readOnly:"true" doc:"The condition in words."`
	Warning    string   `json:"warning,omitempty" readOnly:"true" doc:"Why the rule cannot raise an alarm as things are."`

	Notify        []string         `json:"notify,omitempty" maxItems:"20" doc:"The contacts to tell at once, by name. Default: those that choose such alarms."`
	Escalate      []EscalationStep `json:"escalate,omitempty" maxItems:"10"`
	Hours         string           `json:"hours,omitempty" doc:"Its alarms are muted outside these hours, such as Mon-Fri 08:00-18:00 Europe/Berlin."`
	Told          []string         `json:"told,omitempty" readOnly:"true" doc:"Whom it reaches as things are, in words."`
	NotifyWarning string           `json:"notify_warning,omitempty" readOnly:"true" doc:"It reaches nobody, or a contact that it names gets nothing."`

	Created *time.Time `json:"created,omitempty" readOnly:"true"`
	access.GroupRemoval
}

func alarmRuleOf(r alarm.Rule) AlarmRule {
	return AlarmRule{Name: r.Name, Channel: r.Channel, Device: r.Source, Type: r.Type, Group: r.Group, Where: r.Where,
		Above: r.Above, Below: r.Below, Rate: r.Rate, Equals: r.Equals, Silent: int64(r.Silent.Seconds()), For: int64(r.For.Seconds()),
		Unit: r.Unit, Hysteresis: r.Hysteresis, Severity: string(r.Severity), Condition: r.Condition(), Warning: r.Warning, Created: optional(r.Created),
		Notify: r.Notify, Escalate: escalationOf(r.Escalate), Hours: r.Hours, Told: r.Audience.Told, NotifyWarning: r.Audience.Warning}
}

func (b AlarmRule) value() alarm.Rule {
	return alarm.Rule{Name: b.Name, Channel: b.Channel, Source: b.Device, Type: b.Type, Group: b.Group,
		Where: b.Where, Above: b.Above, Below: b.Below, Rate: b.Rate, Equals: b.Equals, Silent: time.Duration(b.Silent) * time.Second,
		For: time.Duration(b.For) * time.Second, Hysteresis: b.Hysteresis, Unit: b.Unit, Severity: alert.Severity(b.Severity),
		Policy: alarm.Policy{Notify: b.Notify, Escalate: sortedSteps(b.Escalate), Hours: b.Hours}}
}

func (s *server) createAlarmRule(ctx context.Context, actor iam.Actor, in *inOrgBody[AlarmRule]) (*body[AlarmRule], error) {
	r, err := s.Alarms.Create(ctx, actor, in.org(), in.Body.value())
	return reply(r, err, alarmRuleOf)
}

func (s *server) putAlarmRule(ctx context.Context, actor iam.Actor, in *struct {
	InAlarmRule
	Body AlarmRule
}) (*body[AlarmRule], error) {
	r, err := s.Alarms.Update(ctx, actor, in.org(), in.Name, func(r *alarm.Rule) {
		group := in.Body.GroupAfter(r.Group, in.Body.Group)
		*r = in.Body.value()
		r.Group = group
	})
	return reply(r, err, alarmRuleOf)
}

// AlarmRuleChange is a change of a rule. What is absent stays, except that a condition of
// another kind replaces the rule's, and that a device, a type and a group replace each other.
type AlarmRuleChange struct {
	Channel    *string  `json:"channel,omitempty" maxLength:"200"`
	Device     *string  `json:"device,omitempty" maxLength:"200" doc:"Empty: every device with the channel."`
	Type       *string  `json:"type,omitempty" maxLength:"200"`
	Group      *string  `json:"group,omitempty" maxLength:"200" doc:"Empty: no limit to a group, as device and type need."`
	Where      *string  `json:"where,omitempty" doc:"Empty: no condition on devices."`
	Above      *float64 `json:"above,omitempty"`
	Below      *float64 `json:"below,omitempty"`
	Remove     []string `json:"remove,omitempty" maxItems:"3" enum:"above,below,group" doc:"A limit to remove from a range, or the limit to a group."`
	Rate       *float64 `json:"rate,omitempty"`
	Equals     *string  `json:"equals,omitempty" maxLength:"100"`
	Silent     *int64   `json:"silent_seconds,omitempty" minimum:"0" maximum:"31622400"`
	For        *int64   `json:"for_seconds,omitempty" minimum:"0" maximum:"31622400"`
	Hysteresis *float64 `json:"hysteresis,omitempty"`
	Unit       *string  `json:"unit,omitempty" maxLength:"16" doc:"Of its numbers. Empty: the channel's, as with a new channel."`
	Severity   *string  `json:"severity,omitempty" enum:"low,medium,high"`

	Notify   []string         `json:"notify,omitempty" maxItems:"20" doc:"Empty: the contacts that choose such alarms."`
	Escalate []EscalationStep `json:"escalate,omitempty" maxItems:"10" doc:"Empty: no escalation."`
	Hours    *string          `json:"hours,omitempty" doc:"Empty: always."`
}

// valueOr returns what p points to, or otherwise.
func valueOr[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}

func (c AlarmRuleChange) apply(r *alarm.Rule) {
	if valueOr(c.Channel, r.Channel) != r.Channel {
		r.Channel, r.Unit = *c.Channel, ""
	}
	r.Unit = valueOr(c.Unit, r.Unit)
	r.Severity = alert.Severity(valueOr(c.Severity, string(r.Severity)))
	if c.Device != nil || c.Type != nil || c.Group != nil {
		r.Source, r.Type, r.Group = valueOr(c.Device, ""), valueOr(c.Type, ""), valueOr(c.Group, r.Group) // a group is a limit: it goes only by name
	}
	r.Group = access.GroupRemoval{Remove: c.Remove}.GroupAfter(r.Group, valueOr(c.Group, ""))
	r.Where = valueOr(c.Where, r.Where)
	r.Hours = valueOr(c.Hours, r.Hours)
	if c.Notify != nil {
		r.Notify = c.Notify
	}
	if c.Escalate != nil {
		r.Escalate = sortedSteps(c.Escalate)
	}
	c.applyCondition(r)
	if slices.Contains(c.Remove, "above") {
		r.Above = nil
	}
	if slices.Contains(c.Remove, "below") {
		r.Below = nil
	}
	r.Hysteresis = valueOr(c.Hysteresis, r.Hysteresis)
	if c.For != nil {
		r.For = time.Duration(*c.For) * time.Second
	}
}

func (c AlarmRuleChange) applyCondition(r *alarm.Rule) {
	limits := c.Above != nil || c.Below != nil
	equals, silent := valueOr(c.Equals, ""), time.Duration(valueOr(c.Silent, 0))*time.Second
	if !limits && c.Rate == nil && c.Equals == nil && c.Silent == nil {
		return
	}
	sameKind := limits && (r.Above != nil || r.Below != nil) || c.Rate != nil && r.Rate != nil
	if !sameKind {
		r.Above, r.Below, r.Hysteresis = nil, nil, 0
	}
	if c.Above != nil {
		r.Above = c.Above
	}
	if c.Below != nil {
		r.Below = c.Below
	}
	r.Rate, r.Equals, r.Silent = c.Rate, equals, silent
	if silent != 0 {
		r.For = 0
	}
}

// InAlarmRule names an alarm rule.
type InAlarmRule struct {
	InOrg
	Name string `path:"name" maxLength:"80"`
}

func (in InAlarmRule) id() string { return in.Name }

func (s *server) updateAlarmRule(ctx context.Context, actor iam.Actor, in *struct {
	InAlarmRule
	Body AlarmRuleChange
}) (*body[AlarmRule], error) {
	r, err := s.Alarms.Update(ctx, actor, in.org(), in.Name, in.Body.apply)
	return reply(r, err, alarmRuleOf)
}

func (s *server) listAlarms(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	All bool `query:"all" doc:"Cleared alarms too."`
	InPage
	Device string `query:"device" maxLength:"200" doc:"Only the alarms of this device or topic."`
	Rule   string `query:"rule" maxLength:"200" doc:"Only the alarms of this rule."`
}) (*body[list[alarm.Alarm]], error) {
	f := alarm.Filter{Cleared: in.All, Rule: in.Rule}
	if in.Device != "" {
		f.Sources = []string{in.Device}
	}
	all, next, err := s.Alarms.List(ctx, actor, in.org(), f, in.page())
	if len(all) > 0 {
		s.Alarms.AddInputs(ctx, actor, in.org(), all)
	}
	return replyPage(all, next, err, same)
}

// InAlarm names an alarm or a mute.
type InAlarm struct {
	InOrg
	ID string `path:"id" maxLength:"100"`
}

func (in InAlarm) id() string { return in.ID }

// AlarmComment is what somebody says when they acknowledge an alarm.
type AlarmComment struct {
	Comment string `json:"comment,omitempty" maxLength:"500"`
}

func (s *server) acknowledgeAlarm(ctx context.Context, actor iam.Actor, in *struct {
	InAlarm
	Body AlarmComment
}) (*body[alarm.Alarm], error) {
	a, err := s.Alarms.Acknowledge(ctx, actor, in.org(), in.ID, in.Body.Comment)
	return &body[alarm.Alarm]{Body: a}, err
}

// AlarmSelection chooses the active alarms of a rule.
type AlarmSelection struct {
	Rule    string `json:"rule" minLength:"1" maxLength:"80"`
	Type    string `json:"type,omitempty" minLength:"1" maxLength:"200" doc:"Only on the devices of this type."`
	Group   string `json:"group,omitempty" minLength:"1" maxLength:"200" doc:"Only on the devices in this group."`
	Where   string `json:"where,omitempty" minLength:"1" doc:"Only on the devices that meet this condition."`
	Comment string `json:"comment,omitempty" maxLength:"500"`
	After   string `json:"after,omitempty" maxLength:"1024" doc:"The next value of the previous answer."`
}

// AlarmsAcknowledged is what one request has done.
type AlarmsAcknowledged struct {
	Count int64  `json:"count"`
	Next  string `json:"next,omitempty" doc:"If present, there are more: repeat the request with this as after."`
}

func (b AlarmSelection) value() alarm.Acknowledgement {
	chosen := selector.Selector{Type: b.Type, Group: b.Group, Where: b.Where}
	return alarm.Acknowledgement{Rule: b.Rule, Devices: chosen, Comment: b.Comment, After: b.After}
}

func (s *server) previewAcknowledgement(ctx context.Context, actor iam.Actor, in *inOrgBody[AlarmSelection]) (*body[DeviceSample], error) {
	if err := s.registry.Access.May(ctx, actor, in.org(), rbac.AlertRead, rbac.SomeDevices); err != nil {
		return nil, err
	}
	x := in.Body.value()
	x.Preview = new(devices.Sample)
	_, _, err := s.Alarms.AcknowledgeAll(ctx, actor, in.org(), x)
	return reply(DeviceSample(*x.Preview), err, same)
}

func (s *server) acknowledgeAlarms(ctx context.Context, actor iam.Actor, in *inOrgBody[AlarmSelection]) (*body[AlarmsAcknowledged], error) {
	count, next, err := s.Alarms.AcknowledgeAll(ctx, actor, in.org(), in.Body.value())
	return &body[AlarmsAcknowledged]{Body: AlarmsAcknowledged{Count: count, Next: next}}, err
}
