package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

func (s *server) alarmRoutingRoutes(r router) {
	get(r, "/orgs/{org}/alarm-rules/{name}/explain", "explain-alarm", "Show who would be told of an alarm now, and why", s.explainAlarm)
	get(r, "/orgs/{org}/alarms/{id}/notifications", "list-alarm-notifications", "List who was told of an alarm, oldest first",
		byID[InAlarm](s.Alarms.Notifications, listOf(same[alarm.Notification])))
	get(r, "/orgs/{org}/mutes", "list-mutes", "List the mutes that have not ended", byOrg(s.Alarms.Mutes, listOf(same[alarm.Mute])))
	create(r, "/orgs/{org}/mutes", "create-mute", "Mute the alarms of a device, a group or a rule", s.createMute)
	remove(r, "/orgs/{org}/mutes/{id}", "delete-mute", "End a mute early", doByID[InAlarm](s.Alarms.Unmute))
}

// EscalationStep tells a contact of an alarm that nobody has acknowledged.
type EscalationStep struct {
	After  int64  `json:"after_seconds" minimum:"1" maximum:"604800" doc:"Counted from the alarm."`
	Notify string `json:"notify" maxLength:"100" doc:"The name of a contact."`
}

func escalationOf(steps []alarm.Step) (all []EscalationStep) {
	for _, x := range steps {
		all = append(all, EscalationStep{After: int64(x.After.Seconds()), Notify: x.Contact})
	}
	return all
}

// sortedSteps converts the steps of a request, and puts the earliest first.
func sortedSteps(given []EscalationStep) (all []alarm.Step) {
	for _, x := range given {
		all = append(all, alarm.Step{After: time.Duration(x.After) * time.Second, Contact: x.Notify})
	}
	slices.SortStableFunc(all, func(x, y alarm.Step) int { return cmp.Compare(x.After, y.After) })
	return all
}

// AlarmExplanation says who would be told if a rule raised an alarm for a device now.
type AlarmExplanation alarm.Explanation

func (s *server) explainAlarm(ctx context.Context, actor iam.Actor, in *struct {
	InAlarmRule
	Device string `query:"device" required:"true" minLength:"1" maxLength:"1024" doc:"TYPE:ID, or a topic."`
}) (*body[AlarmExplanation], error) {
	x, err := s.Alarms.Explain(ctx, actor, in.org(), in.Name, in.Device)
	return reply(AlarmExplanation(x), err, same)
}

// NewMute is the request to mute alarms. A rule can be combined with a device or a group.
type NewMute struct {
	Rule    string    `json:"rule,omitempty" minLength:"1" maxLength:"80"`
	Device  string    `json:"device,omitempty" minLength:"1" maxLength:"1024" doc:"TYPE:ID, or a topic."`
	Group   string    `json:"group,omitempty" minLength:"1" maxLength:"200"`
	For     int64     `json:"for_seconds,omitempty" minimum:"0" maximum:"31622400" doc:"Give this or until."`
	Until   time.Time `json:"until,omitzero" doc:"When it ends, within 366 days."`
	Comment string    `json:"comment,omitempty" maxLength:"500"`
}

func (s *server) createMute(ctx context.Context, actor iam.Actor, in *inOrgBody[NewMute]) (*body[alarm.Mute], error) {
	b := in.Body
	if b.For != 0 {
		if !b.Until.IsZero() {
			return nil, errs.E(errs.Invalid, "give either for_seconds or until")
		}
		b.Until = time.Now().Add(time.Duration(b.For) * time.Second)
	}
	m, err := s.Alarms.Mute(ctx, actor, in.org(), alarm.Mute{Rule: b.Rule, Source: b.Device, Group: b.Group, Until: b.Until, Comment: b.Comment})
	return reply(m, err, same)
}
