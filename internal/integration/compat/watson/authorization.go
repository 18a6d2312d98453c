package watson

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// The states of a device, a user and an API key.
const (
	blocked = 0
	active  = 1
)

func stateOf(disabled bool) int {
	if disabled {
		return blocked
	}
	return active
}

// disabled reads a state.
func disabled(status int) (bool, error) {
	if status != blocked && status != active {
		return false, errs.E(errs.Invalid, "status must be %d (active) or %d (blocked)", active, blocked)
	}
	return status == blocked, nil
}

// deviceRights are who may be a device, and for which devices it speaks.
type deviceRights struct {
	ID     string              `json:"id"` // its client identifier
	Type   string              `json:"typeId"`
	Device string              `json:"deviceId"`
	Status int                 `json:"status"`
	Roles  []role              `json:"roles"`
	Groups map[string][]string `json:"rolesToGroups"`
	In     []string            `json:"groups,omitempty"` // the groups that it is in
}

func rightsOfDevice(d records.Device) deviceRights {
	r := deviceRights{ID: clientID(d), Type: d.Type, Device: d.ID, Status: stateOf(d.Disabled), Roles: []role{}, Groups: map[string][]string{}}
	if d.Class == records.ClassGateway {
		name := standardGateway
		if d.Registers {
			name = privilegedGateway
		}
		r.Roles = append(r.Roles, role{name, active})
		r.Groups[name] = []string{devices.GatewayGroup(d)}
	}
	return r
}

// accessControl answers who turns access control on, which is never off here.
func (s *server) accessControl(_ context.Context, c *compat.Call) (any, error) {
	var in struct {
		Enable *bool `json:"enable"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	if in.Enable == nil || !*in.Enable {
		return nil, errs.E(errs.Invalid, "access control cannot be turned off here")
	}
	return in, nil
}

func (s *server) listDeviceRights(ctx context.Context, c *compat.Call) (any, error) {
	p, f, err := readDeviceList(c, devices.DeviceFilter{})
	if err != nil {
		return nil, err
	}
	all, next, err := s.Registry.Devices.Devices(ctx, c.Actor, c.Org, f, p.Page)
	if err != nil {
		return nil, err
	}
	return newList(p, all, next, rightsOfDevice, func() (int64, error) { return s.Registry.Devices.CountDevices(ctx, c.Actor, c.Org, f) })
}

// client returns the device that the client identifier in the path names.
func (s *server) client(ctx context.Context, c *compat.Call) (records.Device, error) {
	id := strings.SplitN(c.Path("client"), ":", 4)
	none := errs.E(errs.NotFound, "there is no such device; its name here is its client identifier, as in d:%s:TYPE:DEVICE", string(c.Org))
	if len(id) != 4 || id[1] != string(c.Org) {
		return records.Device{}, none
	}
	d, err := s.Registry.Devices.Device(ctx, c.Actor, c.Org, id[2], id[3])
	if err == nil && clientID(d) != c.Path("client") {
		err = none
	}
	return d, err
}

func (s *server) getDeviceRights(ctx context.Context, c *compat.Call) (any, error) {
	d, err := s.client(ctx, c)
	if err != nil {
		return nil, err
	}
	r := rightsOfDevice(d)
	r.In, err = s.Registry.Devices.GroupsOf(ctx, c.Actor, d)
	return r, err
}

// A rightsChange changes who may be a device, and its properties.
type rightsChange struct {
	deviceChange
	Status *int     `json:"status"` // hides that of deviceChange
	In     []string `json:"groups"`
	rights
}

// updateDeviceRights blocks a device or lets it in again, gives a gateway a role, and changes properties.
func (s *server) updateDeviceRights(ctx context.Context, c *compat.Call) (any, error) {
	var in rightsChange
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	d, err := s.client(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := s.checkRightsChange(ctx, c, d, in); err != nil {
		return nil, err
	}
	if !reflect.ValueOf(in.deviceChange).IsZero() {
		if _, err := s.changeDevice(ctx, c, deviceName{d.Type, d.ID}, in.deviceChange); err != nil {
			return nil, err
		}
	}
	if in.Status != nil && *in.Status != stateOf(d.Disabled) {
		if err := s.Registry.Devices.SetDeviceDisabled(ctx, c.Actor, c.Org, d.Type, d.ID, *in.Status == blocked); err != nil {
			return nil, err
		}
	}
	if len(in.Roles) > 0 {
		if err := s.giveRole(ctx, c, d, in.Roles); err != nil {
			return nil, err
		}
	}
	return s.getDeviceRights(ctx, c)
}

// checkRightsChange refuses what cannot be honoured, before anything is changed.
func (s *server) checkRightsChange(ctx context.Context, c *compat.Call, d records.Device, in rightsChange) error {
	if in.Status != nil {
		if _, err := disabled(*in.Status); err != nil {
			return err
		}
	}
	if len(in.Roles) > 0 {
		if err := checkRole(d, in.Roles); err != nil {
			return err
		}
	}
	if err := checkOwnGroup(d, in.Groups); err != nil {
		return err
	}
	if in.In == nil {
		return nil
	}
	groups, err := s.Registry.Devices.GroupsOf(ctx, c.Actor, d)
	if err != nil {
		return err
	}
	if !slices.Equal(slices.Sorted(slices.Values(groups)), slices.Sorted(slices.Values(in.In))) {
		return errs.E(errs.Invalid, "groups cannot be changed here; use bulk/devices/GROUP/add and remove")
	}
	return nil
}

// checkOwnGroup refuses a rolesToGroups that would let d act for other devices than those that are attached to it.
func checkOwnGroup(d records.Device, rolesToGroups map[string][]string) error {
	own := devices.GatewayGroup(d)
	for _, groups := range rolesToGroups {
		if d.Class != records.ClassGateway {
			return errs.E(errs.Invalid, "rolesToGroups is only for gateways")
		}
		if slices.ContainsFunc(groups, func(group string) bool { return group != own }) {
			return errs.E(errs.Invalid, "rolesToGroups: a gateway acts only for its own group; add the devices with bulk/devices/%s/add", own)
		}
	}
	return nil
}

func checkRole(d records.Device, roles roleNames) error {
	if d.Class != records.ClassGateway || len(roles) != 1 || roles[0] != privilegedGateway && roles[0] != standardGateway {
		return errs.E(errs.Invalid, "roles must be one of %s and %s, which only gateways have", standardGateway, privilegedGateway)
	}
	return nil
}

// giveRole says whether a gateway may make devices known.
func (s *server) giveRole(ctx context.Context, c *compat.Call, d records.Device, roles roleNames) error {
	if err := checkRole(d, roles); err != nil {
		return err
	}
	if registers := roles[0] == privilegedGateway; registers != d.Registers {
		return s.Registry.Devices.SetDeviceRegisters(ctx, c.Actor, c.Org, d.Type, d.ID, registers)
	}
	return nil
}

// deviceRoles is a part of deviceRights.
type deviceRoles struct {
	Roles  []role              `json:"roles"`
	Groups map[string][]string `json:"rolesToGroups"`
}

func (s *server) getDeviceRoles(ctx context.Context, c *compat.Call) (any, error) {
	d, err := s.client(ctx, c)
	if err != nil {
		return nil, err
	}
	r := rightsOfDevice(d)
	return deviceRoles{r.Roles, r.Groups}, nil
}

func (s *server) updateDeviceRoles(ctx context.Context, c *compat.Call) (any, error) {
	var in rights
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	d, err := s.client(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := checkOwnGroup(d, in.Groups); err != nil {
		return nil, err
	}
	if err := s.giveRole(ctx, c, d, in.Roles); err != nil {
		return nil, err
	}
	return s.getDeviceRoles(ctx, c)
}
