package automation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A reaction is one automation's response to some changes of alarms.
type reaction struct {
	automation *record
	reactionKind
	due     time.Time
	devices []records.DeviceName
	merged  int // how many changes get no run of their own
}

// A reactionKind has the properties that all changes of one reaction share.
type reactionKind struct {
	firing     bool
	superseded bool // the alarm has changed again since, so this must come first
	old        bool // the queue will record it as missed
}

// alarmRights returns the devices whose alarms trigger x. If the owner may read no alarms, all devices count, so that a failed run
// reports the problem. For a personal automation none count then: its owner must not learn when the alarms of others change.
func (s *Service) alarmRights(ctx context.Context, x *record) (rights, error) {
	owner, err := s.rightsFor(ctx, x.owner.Actor(), x.org, &x.Definition)
	if !isRefusal(err) {
		return owner, err
	}
	_, alarms, err := s.cfg.Devices.Reach(ctx, x.owner.Actor(), x.org, rbac.AlertRead, rbac.SomeDevices)
	switch {
	case !isRefusal(err):
		return rights{alarms: alarms, targets: alarms}, err
	case x.isPersonal():
		return rights{alarms: devices.None(x.org)}, nil
	}
	return rights{alarms: devices.WholeOrg(x.org), targets: devices.WholeOrg(x.org)}, nil
}

// reactionsOf sorts the changes that concern x into reactions.
func (s *Service) reactionsOf(ctx context.Context, x *record, owner rights, changes []alarmChange) (all []reaction, _ error) {
	for _, c := range changes {
		kind, triggers := x.kindOf(c)
		if !triggers || !owner.alarms.Covers(c.device) || x.actsOnAlarmDevice() && !owner.targets.Covers(c.device) {
			continue
		}
		due := c.at
		kind.old = !due.After(s.cfg.Restored(x.org))
		if !kind.old {
			due = later(due, c.limit.nextAllowed())
			kind.old = x.UntilCleared == "" && s.now().Sub(due) > x.Grace()
		}
		i := slices.IndexFunc(all, func(r reaction) bool { return r.reactionKind == kind })
		if i < 0 {
			i = len(all)
			all = append(all, reaction{automation: x, reactionKind: kind})
		}
		r := &all[i]
		r.due = later(r.due, due)
		r.merged += c.pending - 1
		if c.device != nil && x.actsOnAlarmDevice() {
			r.devices = append(r.devices, c.device.DeviceName)
		}
	}
	if x.UntilCleared == "" || x.actsOnAlarmDevice() {
		return all, nil
	}
	// One fan serves many sensors: it stops only when the last of their alarms has ended, for whatever reason.
	firing, err := s.cfg.Alarms.AnyFiring(ctx, x.org, owner.alarms, x.Rule())
	all = slices.DeleteFunc(all, func(r reaction) bool { return r.firing != firing })
	if len(all) == 0 && x.firing && !firing {
		all = append(all, reaction{automation: x, due: s.now()})
	}
	return all, err
}

// kindOf reports whether a change triggers x, and how. Changes alternate, so two or more include both directions.
func (x *record) kindOf(c alarmChange) (kind reactionKind, triggers bool) {
	switch {
	case c.source == "":
		return kind, false
	case x.UntilCleared != "":
		return reactionKind{firing: c.firing}, true
	}
	kind.firing = x.OnAlarm != ""
	kind.superseded = kind.firing != c.firing
	return kind, !kind.superseded || c.pending > 1
}

// react queues the run of a reaction, or sets its automation's timer.
func (s *Service) react(ctx context.Context, tx *store.Tx, r reaction, now time.Time) error {
	x, err := r.automation.reread(ctx, tx)
	if err != nil {
		return err
	}
	if x == nil {
		return errStale
	}
	if r.superseded {
		now = now.Add(-time.Microsecond)
	}
	if x.actsOnAlarmDevice() || r.old {
		queued := x.newRun(causeOf(r.firing), r.due)
		queued.turn = now.UnixMicro()
		if r.merged > 0 {
			queued.Note = fmt.Sprintf("%d quick changes of alarms were merged into this run", r.merged+max(len(r.devices), 1))
		}
		return s.insertRun(ctx, tx, queued, r.devices)
	}
	x.firing = r.firing
	if x.next.IsZero() {
		x.next = later(now, x.limit.nextAllowed())
		x.limit.take(x.next)
	}
	if err := x.writeState(ctx, tx, now); err != nil || x.next.Sub(now) < time.Second {
		return err
	}
	return s.raise(ctx, tx, x, "automation.limited", "is triggered too often, and now runs only every two minutes")
}
