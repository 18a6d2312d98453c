package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/alarm"
	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/registry"
)

// AlarmRule is a condition on a channel: above, below, both for a range, rate, or silence.
type AlarmRule struct {
	Name       string   `json:"name" maxLength:"80"`
	Channel    string   `json:"channel" maxLength:"200"`
	Device     string   `json:"device,omitempty" maxLength:"200" doc:"Default: every device with the channel."`
	Above      *float64 `json:"above,omitempty"`
	Below      *float64 `json:"below,omitempty"`
	Rate       *float64 `json:"rate,omitempty" doc:"Change per minute, up or down."`
	Silent     int64    `json:"silent_seconds,omitempty" minimum:"0" maximum:"31622400" doc:"Time without a reading."`
	For        int64    `json:"for_seconds,omitempty" minimum:"0" maximum:"31622400" doc:"How long the condition must hold."`
	Hysteresis float64  `json:"hysteresis,omitempty" doc:"How far the value must come back for the alarm to clear."`
	Severity   string   `json:"severity,omitempty" enum:"low,medium,high" doc:"Default: medium."`
	Condition  string   `json:"condition,omitempty" readOnly:"true" doc:"The condition in words."`
}

func alarmRuleOf(r alarm.Rule) AlarmRule {
	return AlarmRule{r.Name, r.Channel, r.Source, r.Above, r.Below, r.Rate, int64(r.Silent.Seconds()), int64(r.For.Seconds()), r.Hysteresis, string(r.Severity), r.Condition()}
}

func (s *server) listAlarmRules(ctx context.Context, actor registry.Actor, in *InOrg) (*body[list[AlarmRule]], error) {
	all, err := s.alarms.Rules(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	out := &body[list[AlarmRule]]{Body: list[AlarmRule]{Items: []AlarmRule{}}}
	for _, r := range all {
		out.Body.Items = append(out.Body.Items, alarmRuleOf(r))
	}
	return out, nil
}

func (s *server) createAlarmRule(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	Body AlarmRule
}) (*body[AlarmRule], error) {
	b := in.Body
	r, err := s.alarms.Create(ctx, actor, in.org(), alarm.Rule{Name: b.Name, Channel: b.Channel, Source: b.Device, Above: b.Above, Below: b.Below, Rate: b.Rate,
		Silent: time.Duration(b.Silent) * time.Second, For: time.Duration(b.For) * time.Second, Hysteresis: b.Hysteresis, Severity: alert.Severity(b.Severity)})
	if err != nil {
		return nil, err
	}
	return &body[AlarmRule]{Body: alarmRuleOf(r)}, nil
}

func (s *server) deleteAlarmRule(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	Name string `path:"name" maxLength:"80"`
}) error {
	return s.alarms.Delete(ctx, actor, in.org(), in.Name)
}

func (s *server) listAlarms(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	All   bool `query:"all" doc:"Cleared alarms too."`
	Limit int  `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"The maximum number of results."`
}) (*body[list[alarm.Alarm]], error) {
	all, err := s.alarms.List(ctx, actor, in.org(), in.All, in.Limit)
	return &body[list[alarm.Alarm]]{Body: list[alarm.Alarm]{Items: append([]alarm.Alarm{}, all...)}}, err
}

// AlarmComment is what somebody says when they acknowledge an alarm.
type AlarmComment struct {
	Comment string `json:"comment,omitempty" maxLength:"500"`
}

func (s *server) acknowledgeAlarm(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	ID   string `path:"id" maxLength:"100"`
	Body AlarmComment
}) (*body[alarm.Alarm], error) {
	a, err := s.alarms.Acknowledge(ctx, actor, in.org(), in.ID, in.Body.Comment)
	return &body[alarm.Alarm]{Body: a}, err
}
