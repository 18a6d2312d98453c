package bulk

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// What can be done with many devices.
const (
	Disable = "disable"
	Enable  = "enable"
	Lock    = "lock" // out, for Reason, until Until
	Delete  = "delete"
	Erase   = "erase"   // delete, with all that is kept about them
	Group   = "group"   // put into Group
	Restart = "restart" // ask to restart
)

// Actions are what can be done with many devices, with the permission that each takes.
var Actions = map[string]rbac.Permission{
	Disable: rbac.DeviceWrite, Enable: rbac.DeviceWrite, Lock: rbac.LockWrite,
	Delete: rbac.DeviceWrite, Group: rbac.GroupWrite, Restart: rbac.DeviceManage, Erase: rbac.OrgWrite,
}

// An Action is what is done with each device.
type Action struct {
	Do     string
	Group  string    `json:",omitempty"`
	Reason string    `json:",omitempty"`
	Until  time.Time `json:",omitzero"` // zero: for good
}

func (a Action) needs() rbac.Permission { return Actions[a.Do] }

func (a Action) batchSize() int {
	switch a.Do {
	case Group:
		return groupAtOnce
	case Delete:
		return deleteAtOnce
	}
	return atOnce
}

func (a Action) check() error {
	if _, ok := Actions[a.Do]; !ok {
		return errs.E(errs.Invalid, "action must be %q, %q, %q, %q, %q, %q or %q, is %q", Disable, Enable, Lock, Delete, Erase, Group, Restart, a.Do)
	}
	if a.Do == Lock && (strings.TrimSpace(a.Reason) == "" || !safetext.IsLine(a.Reason, 200)) {
		return errs.E(errs.Invalid, "reason must explain the lock, in one line of at most 200 characters")
	}
	if a.Do == Group && a.Group == "" {
		return errs.E(errs.Invalid, "group must name the group to add them to")
	}
	return nil
}

// do does what j asks with each of the devices, and returns with which it could not be
// done. An error says that it is to be tried again with all of them.
func (s *Service) do(ctx context.Context, j Job, devices []records.DeviceName) (failures []Failure, err error) {
	if len(devices) == 0 || s.together(ctx, j, devices) {
		return nil, nil
	}
	if j.Action.Do == Restart {
		return s.restart(ctx, j, devices)
	}
	if j.Action.Do == Erase {
		return s.erase(ctx, j, devices)
	}
	for _, d := range devices {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		err := s.one(ctx, j, d)
		if err == nil {
			continue
		}
		if temporary(err) {
			return nil, err
		}
		failures = append(failures, Failure{d, errs.Message(err)})
	}
	return failures, nil
}

// together tries to do what j asks with all devices in one transaction, and reports whether that has worked.
// If not, taking them one by one shows for which it fails, and why.
func (s *Service) together(ctx context.Context, j Job, devices []records.DeviceName) bool {
	if j.Action.Do == Group {
		return s.Devices.ChangeGroupDevices(ctx, j.by, j.Org, j.Action.Group, devices, nil) == nil
	}
	if s.Atomically == nil || !s.mayShareCommit(ctx, j, devices) {
		return false
	}
	err := s.Atomically(ctx, j.by, j.Org, func(ctx context.Context) error {
		for _, d := range devices {
			if err := s.one(ctx, j, d); err != nil {
				return err
			}
		}
		return nil
	})
	return err == nil
}

// mayShareCommit reports whether one transaction can take all the devices. Each still gets its own audit
// record, and a deleted one has its certificates revoked before that transaction begins.
func (s *Service) mayShareCommit(ctx context.Context, j Job, names []records.DeviceName) bool {
	switch j.Action.Do {
	case Disable, Enable, Lock:
		return true
	case Delete: // a gateway may have thousands of devices to detach
		found, err := s.Devices.DevicesNamed(ctx, j.by, j.Org, names)
		return err == nil && !slices.ContainsFunc(found, func(d records.Device) bool { return d.Class == records.ClassGateway })
	}
	return false
}

func (s *Service) erase(ctx context.Context, j Job, devices []records.DeviceName) (failures []Failure, err error) {
	refusals, err := s.Erase(ctx, j.by, j.Org, devices)
	if err != nil {
		return nil, err
	}
	for i, err := range refusals {
		if err == nil {
			continue
		}
		if temporary(err) {
			return nil, err
		}
		failures = append(failures, Failure{devices[i], errs.Message(err)})
	}
	return failures, nil
}

func (s *Service) one(ctx context.Context, j Job, d records.DeviceName) error {
	switch j.Action.Do {
	case Disable, Enable:
		return s.Devices.SetDeviceDisabled(ctx, j.by, j.Org, d.Type, d.ID, j.Action.Do == Disable)
	case Delete:
		return s.Devices.DeleteDevice(ctx, j.by, j.Org, d.Type, d.ID)
	case Group:
		return s.Devices.ChangeGroupDevices(ctx, j.by, j.Org, j.Action.Group, []records.DeviceName{d}, nil)
	}
	at, err := s.Devices.Device(ctx, j.by, j.Org, d.Type, d.ID)
	if err != nil {
		return err
	}
	who := at.Principal()
	_, err = s.Locks.CreateLock(ctx, j.by, records.Lock{Org: j.Org, Kind: records.LockPrincipal, Target: who.Kind.String() + ":" + who.ID, Reason: j.Action.Reason, Expires: j.Action.Until})
	return err
}

// restart asks devices to restart, with as few requests as can be: one is refused as a
// whole if one device of it cannot do that.
func (s *Service) restart(ctx context.Context, j Job, devices []records.DeviceName) ([]Failure, error) {
	if len(devices) == 0 {
		return nil, nil
	}
	_, err := s.Manage.Initiate(ctx, j.by, j.Org, mgmt.NewRequest{Action: mgmt.Reboot, Devices: devices})
	switch {
	case err == nil:
		return nil, nil
	case temporary(err):
		return nil, err
	case len(devices) == 1:
		return []Failure{{devices[0], errs.Message(err)}}, nil
	}
	half := len(devices) / 2
	first, err := s.restart(ctx, j, devices[:half])
	if err != nil {
		return nil, err
	}
	second, err := s.restart(ctx, j, devices[half:])
	return append(first, second...), err
}
