package console

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

// maxListed is how many alarms, devices, rollouts or alerts one card of the overview has.
const maxListed = 5

// A summary is the part of the overview that refreshes itself. What the person may not see is left empty.
type summary struct {
	Loading bool // the inventory is not ready, so there are no Counts and no Missing
	Counts  inventory.Counts
	Clients *usage.Moment // for an organisation of MQTT users that has no devices

	Alarms     []alarm.Detail
	MoreAlarms bool
	Missing    []missingDevice
	Rollouts   []rollout.Rollout // the open ones

	Alerts     []alert.Alert // the open ones that are not about an alarm
	MoreAlerts bool
}

// A missingDevice is one that should be online.
type missingDevice struct {
	inventory.Row
	Reason string // why it was refused, if the person may know
}

// Percent returns n as a share of all devices.
func (x summary) Percent(n int) int { return 100 * n / max(x.Counts.Total, 1) }

// A barSegment is one state's part of a bar that is 100 wide.
type barSegment struct {
	State        string
	Start, Width float64
}

// Bar divides a bar among the states of the devices.
func (x summary) Bar() []barSegment {
	var all []barSegment
	start := 0.0
	for _, state := range []string{inventory.Online, inventory.Offline, inventory.Refused, inventory.Disabled} {
		if n := x.Counts.Of(state); n > 0 {
			width := 100 * float64(n) / float64(x.Counts.Total)
			all = append(all, barSegment{state, start, width})
			start += width
		}
	}
	return all
}

func (s *server) summary(ctx context.Context, actor iam.Actor, f frame) (summary, error) {
	var x summary
	for _, add := range []func(context.Context, iam.Actor, frame, *summary) error{s.addDevices, s.addClients, s.addAlarms, s.addRollouts, s.addAlerts} {
		if err := add(ctx, actor, f, &x); err != nil {
			return summary{}, err
		}
	}
	return x, nil
}

// addDevices counts the devices, and lists the refused ones and those that went offline last.
func (s *server) addDevices(ctx context.Context, actor iam.Actor, f frame, x *summary) error {
	ready, err := s.Inventory.Ready(ctx, actor, f.Org.ID)
	if err != nil || !ready {
		x.Loading = true
		return err
	}
	for _, state := range []string{inventory.Refused, inventory.Offline} {
		q := inventory.Query{Filter: inventory.Filter{State: state}, Sort: "-" + inventory.ByLastSeen, Page: iam.Page{Limit: maxListed}}
		found, err := s.Inventory.Find(ctx, actor, f.Org.ID, q)
		if err != nil {
			return err
		}
		x.Counts = found.Counts
		for _, row := range found.Rows[:min(len(found.Rows), maxListed-len(x.Missing))] {
			x.Missing = append(x.Missing, missingDevice{Row: row})
		}
	}
	for i, d := range x.Missing {
		if d.State != inventory.Refused {
			continue
		}
		last, err := s.lastRefusal(ctx, actor, d.Device, isConnect)
		if err != nil {
			return err
		}
		if last != nil {
			x.Missing[i].Reason = last.Reason
		}
	}
	return nil
}

func (s *server) addClients(ctx context.Context, actor iam.Actor, f frame, x *summary) error {
	if !f.Org.OwnTopics || x.Loading || x.Counts.Total > 0 {
		return nil
	}
	now, err := s.UsageLog.Present(ctx, actor, f.Org.ID)
	if err != nil {
		return optional(err)
	}
	x.Clients = &now
	return nil
}

func (s *server) addAlarms(ctx context.Context, actor iam.Actor, f frame, x *summary) error {
	open, next, err := s.Alarms.List(ctx, actor, f.Org.ID, alarm.Filter{}, iam.Page{Limit: maxListed})
	if err != nil {
		return optional(err)
	}
	x.Alarms, x.MoreAlarms = s.alarmDetails(ctx, actor, f.Org.ID, open), next != ""
	return nil
}

func (s *server) addRollouts(ctx context.Context, actor iam.Actor, f frame, x *summary) error {
	if !f.Offers("/rollouts") {
		return nil
	}
	openFirst, err := s.Rollouts.List(ctx, actor, f.Org.ID, maxListed)
	x.Rollouts = slices.DeleteFunc(openFirst, func(r rollout.Rollout) bool { return !r.Open() })
	return optional(err)
}

func (s *server) addAlerts(ctx context.Context, actor iam.Actor, f frame, x *summary) error {
	open, err := s.Alerts.SystemAlerts(ctx, actor, f.Org.ID, alert.Open, "", maxListed+1)
	if err != nil {
		return optional(err)
	}
	x.Alerts = open[:min(len(open), maxListed)]
	x.MoreAlerts = len(open) > maxListed
	return nil
}
