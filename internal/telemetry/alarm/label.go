package alarm

import (
	"cmp"
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// addDisplays looks up how the types of the changes' devices describe their channels. If that
// fails, the alarm is still raised, and names the bare channel.
func (s *Service) addDisplays(ctx context.Context, org auth.OrgID, changes []change) {
	server := iam.Actor{Principal: self.Principal, Admin: true, Unattended: true}
	ofType := map[string]map[string]history.Display{}
	for i, c := range changes {
		typ, _, typed := strings.Cut(c.source, ":")
		if !typed || auth.CheckName("type", typ) != nil {
			continue // the source is a topic
		}
		if _, known := ofType[typ]; !known {
			displays, err := s.History.TypeDisplays(ctx, server, org, typ)
			if unlessHidden(err) != nil && ctx.Err() == nil {
				s.Log.Warn("cannot read the labels for an alarm's notice", "org", org, "err", err)
			}
			ofType[typ] = displays
		}
		if display, found := ofType[typ][c.rule.Channel]; found {
			changes[i].display = new(display)
		}
	}
}

// labelNotice adds the channel's label, unit and state name, unless display is nil.
// The reading keeps all its digits: a rounded one could seem to be within the limit.
func labelNotice(n *alert.AlarmNotice, r *Rule, display *history.Display) {
	if display == nil {
		return
	}
	n.Label, n.Unit = display.Label, display.Unit
	n.StateName = display.States[cmp.Or(n.Text, string(n.Value))]
	if n.Condition == r.PublicCondition() { // otherwise the rule has changed since the alarm was raised
		withUnit := func(v float64) string { return strings.TrimSpace(number(v) + " " + display.Unit) }
		n.LabelledCondition = r.describeAs(cmp.Or(display.Label, r.Channel), "matching the rule", withUnit)
	}
}
