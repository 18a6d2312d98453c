package watson

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// typeIn returns the type that the path names, of devices or of things.
func typeIn(c *compat.Call) string {
	if id := c.Path("thing"); id != "" {
		return twin.OfThings(id)
	}
	return c.Path("type")
}

// twinRoutes are those of the interfaces of device types and thing types, and of the
// states of devices.
func (s *server) twinRoutes() []compat.Route {
	const (
		typ      = "/device/types/{type}"
		things   = "/thing/types/{thing}"
		draft    = "/draft" + typ
		physical = "/physicalinterface"
		logical  = "/logicalinterfaces"
		mappings = "/mappings"
		state    = typ + "/devices/{device}/state/{id}"
	)
	all := []compat.Route{
		{Method: "GET", Path: "/draft/device/types", Needs: rbac.TypeRead, Status: 200, Do: s.typesWith},
		{Method: "GET", Path: draft, Needs: rbac.TypeRead, Status: 200, Do: byID("type", s.Registry.Devices.DeviceType, typeOf)},
		{Method: "PATCH", Path: draft, Needs: rbac.TypeWrite, Status: 200, Do: s.patchDraft},
		{Method: "PATCH", Path: typ, Needs: rbac.TypeWrite, Status: 202, Do: s.patchActive},
		{Method: "POST", Path: draft + physical, Needs: rbac.TypeWrite, Status: 201, Do: s.setPhysical},
		{Method: "PUT", Path: draft + physical, Needs: rbac.TypeWrite, Status: 200, Do: s.setPhysical},
		{Method: "DELETE", Path: draft + physical, Needs: rbac.TypeWrite, Status: 204, Do: s.removePhysical},
		{Method: "GET", Path: state, Needs: rbac.EventReceive, Status: 200, Do: s.getState},
		{Method: "PATCH", Path: state, Needs: rbac.DeviceWrite, Status: 200, Do: s.resetState},
	}
	for _, draft := range []string{draft, "/draft" + things} {
		all = append(all, []compat.Route{
			{Method: "POST", Path: draft + logical, Needs: rbac.TypeWrite, Status: 201, Do: s.addLogical},
			{Method: "DELETE", Path: draft + logical + "/{id}", Needs: rbac.TypeWrite, Status: 204, Do: s.removeLogical},
			{Method: "POST", Path: draft + mappings, Needs: rbac.TypeWrite, Status: 201, Do: s.createMapping, Body: 128 << 10},
			{Method: "PUT", Path: draft + mappings + "/{id}", Needs: rbac.TypeWrite, Status: 200, Do: s.updateMapping, Body: 128 << 10},
			{Method: "DELETE", Path: draft + mappings + "/{id}", Needs: rbac.TypeWrite, Status: 204, Do: s.deleteMapping},
		}...)
	}
	for at, active := range map[string]bool{draft: false, typ: true, "/draft" + things: false, things: true} {
		for path, do := range map[string]func(context.Context, *compat.Call) (any, error){
			physical: s.getPhysical(active), logical: s.listLogical(active), mappings: s.listMappings(active), mappings + "/{id}": s.getMapping(active),
		} {
			if path == physical && strings.Contains(at, things) {
				continue // things are made of parts, and send no events
			}
			all = append(all, compat.Route{Method: "GET", Path: at + path, Needs: rbac.TypeRead, Status: 200, Do: do})
		}
	}
	return all
}

// typesWith lists the device types that have an interface.
func (s *server) typesWith(ctx context.Context, c *compat.Call) (any, error) {
	id := c.Query("logicalInterfaceId") + c.Query("physicalInterfaceId")
	if id == "" {
		return s.listTypes(ctx, c)
	}
	p, err := pageOf(c, nil, "logicalInterfaceId", "physicalInterfaceId")
	if err != nil {
		return nil, err
	}
	names, err := s.Twin.DeviceTypes(ctx, c.Actor, c.Org, id)
	if err != nil {
		return nil, err
	}
	total := int64(len(names))
	names = slices.DeleteFunc(names, func(t string) bool { return t <= p.After })
	next := ""
	if size := first(p.Limit, usualPage); len(names) > size {
		names = names[:size]
		next = names[size-1]
	}
	all := make([]deviceType, 0, len(names))
	for _, name := range names {
		t, err := s.Registry.Devices.DeviceType(ctx, c.Actor, c.Org, name)
		if err != nil {
			return nil, err
		}
		all = append(all, typeOf(t))
	}
	return newList(p, all, next, func(t deviceType) deviceType { return t }, func() (int64, error) { return total, nil })
}

// An outcome is the answer to an operation on a configuration.
type outcome struct {
	Message     string            `json:"message"`
	Details     exception         `json:"details"`
	Failures    []failure         `json:"failures"`
	Differences []twin.Difference `json:"differences,omitempty"`
	Content     string            `json:"contentState,omitempty"` // SAME or DIFFERENT, where that was asked
}

type failure struct {
	Message string    `json:"message"`
	Details exception `json:"details"`
}

func newOutcome(id, text string, t twin.Target) outcome {
	kind, name := "Device Type", t.Type+t.Logical
	if t.Logical != "" {
		kind = "Logical Interface"
	}
	if id, ok := twin.ThingID(t.Type); ok {
		kind, name = "Thing Type", id
	}
	return outcome{Message: id + ": " + kind + " '" + name + "' " + text, Details: exception{id, []string{kind, name}}, Failures: []failure{}}
}

// The names that the platform has for these outcomes.
const (
	submitted = "CUDIM0300I"
	validated = "CUDIM0303I"
	notUsable = "CUDVS0301E"
)

func readOperation(c *compat.Call) (operation string, t twin.Target, err error) {
	var in struct {
		Operation string `json:"operation"`
	}
	err = c.Read(&in)
	return in.Operation, twin.Target{Type: typeIn(c), Logical: c.Path("id")}, err
}

func (s *server) patchDraft(ctx context.Context, c *compat.Call) (any, error) {
	operation, t, err := readOperation(c)
	if err != nil {
		return nil, err
	}
	switch operation {
	case "validate-configuration":
		wrong, err := s.Twin.Validate(ctx, c.Actor, c.Org, t)
		if err != nil {
			return nil, err
		}
		if len(wrong) == 0 {
			return newOutcome(validated, "can be activated.", t), nil
		}
		out := newOutcome(validated, "cannot be activated as it is.", t)
		for _, text := range wrong {
			out.Failures = append(out.Failures, failure{notUsable + ": " + text, exception{notUsable, []string{t.Type + t.Logical}}})
		}
		return out, nil
	case "list-differences":
		all, err := s.Twin.Differences(ctx, c.Actor, c.Org, t)
		if err != nil {
			return nil, err
		}
		out := newOutcome(validated, "was compared with what is active.", t)
		out.Differences, out.Content = all, "SAME"
		if len(all) > 0 {
			out.Content = "DIFFERENT"
		}
		return out, nil
	case "activate-configuration":
		c.Status = 202
		return newOutcome(submitted, "is being activated.", t), s.Twin.Activate(ctx, c.Actor, c.Org, t)
	case "deactivate-configuration":
		c.Status = 202
		return newOutcome(submitted, "is being deactivated.", t), s.Twin.Deactivate(ctx, c.Actor, c.Org, t)
	}
	return nil, errs.E(errs.Invalid, "operation must be validate-configuration, activate-configuration, deactivate-configuration or list-differences")
}

func (s *server) patchActive(ctx context.Context, c *compat.Call) (any, error) {
	operation, t, err := readOperation(c)
	if err != nil {
		return nil, err
	}
	if operation != "deactivate-configuration" {
		return nil, errs.E(errs.Invalid, "operation must be deactivate-configuration; all others are for the draft")
	}
	return newOutcome(submitted, "is being deactivated.", t), s.Twin.Deactivate(ctx, c.Actor, c.Org, t)
}

func readID(c *compat.Call) (string, error) {
	var in struct {
		ID string `json:"id"`
	}
	if err := c.Read(&in); err != nil {
		return "", err
	}
	if in.ID == "" {
		return "", errs.E(errs.Invalid, "id must name an interface")
	}
	return in.ID, nil
}

func (s *server) setPhysical(ctx context.Context, c *compat.Call) (any, error) {
	id, err := readID(c)
	if err != nil {
		return nil, err
	}
	i, err := s.Twin.SetPhysical(ctx, c.Actor, c.Org, typeIn(c), id)
	if err != nil {
		return nil, err
	}
	return itemOf(twin.Physical, i, false), nil
}

func (s *server) removePhysical(ctx context.Context, c *compat.Call) (any, error) {
	_, err := s.Twin.SetPhysical(ctx, c.Actor, c.Org, typeIn(c), "")
	return nil, err
}

func (s *server) getPhysical(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		t, err := s.Twin.DeviceType(ctx, c.Actor, c.Org, typeIn(c), active)
		if err != nil {
			return nil, err
		}
		if t.Physical == "" {
			return nil, errs.E(errs.NotFound, "the device type has no physical interface")
		}
		i, err := s.Twin.Item(ctx, c.Actor, c.Org, twin.Physical, t.Physical, active)
		if err != nil {
			return nil, err
		}
		return itemOf(twin.Physical, i, active), nil
	}
}

func (s *server) addLogical(ctx context.Context, c *compat.Call) (any, error) {
	id, err := readID(c)
	if err != nil {
		return nil, err
	}
	i, err := s.Twin.AddLogical(ctx, c.Actor, c.Org, typeIn(c), id)
	if err != nil {
		return nil, err
	}
	return itemOf(twin.Logical, i, false), nil
}

func (s *server) removeLogical(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Twin.RemoveLogical(ctx, c.Actor, c.Org, typeIn(c), c.Path("id"))
}

func (s *server) listLogical(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		t, err := s.Twin.DeviceType(ctx, c.Actor, c.Org, typeIn(c), active)
		all := []item{}
		for _, id := range t.Logical {
			if err != nil {
				break
			}
			var i twin.Item
			i, err = s.Twin.Item(ctx, c.Actor, c.Org, twin.Logical, id, active)
			all = append(all, itemOf(twin.Logical, i, active))
		}
		return all, err
	}
}

// A mapping is one of a device type.
type mapping struct {
	Logical string                       `json:"logicalInterfaceId"`
	Notify  twin.Notify                  `json:"notificationStrategy"`
	Events  map[string]map[string]string `json:"propertyMappings"`
	made
}

func mappingOf(m twin.Mapping, active bool) mapping {
	return mapping{m.Logical, m.Notify, m.Events, madeOf(m.Made, active)}
}

func (s *server) putMapping(ctx context.Context, c *compat.Call, replace bool) (any, error) {
	var in struct {
		Logical string                       `json:"logicalInterfaceId"`
		Notify  twin.Notify                  `json:"notificationStrategy"`
		Events  map[string]map[string]string `json:"propertyMappings"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	if replace {
		in.Logical = c.Path("id")
	}
	m, err := s.Twin.PutMapping(ctx, c.Actor, c.Org, typeIn(c), twin.Mapping{Logical: in.Logical, Notify: in.Notify, Events: in.Events}, replace)
	if err != nil {
		return nil, err
	}
	return mappingOf(m, false), nil
}

func (s *server) createMapping(ctx context.Context, c *compat.Call) (any, error) {
	return s.putMapping(ctx, c, false)
}

func (s *server) updateMapping(ctx context.Context, c *compat.Call) (any, error) {
	return s.putMapping(ctx, c, true)
}

func (s *server) deleteMapping(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Twin.DeleteMapping(ctx, c.Actor, c.Org, typeIn(c), c.Path("id"))
}

func (s *server) listMappings(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		t, err := s.Twin.DeviceType(ctx, c.Actor, c.Org, typeIn(c), active)
		all := []mapping{}
		for _, m := range t.Mappings {
			all = append(all, mappingOf(m, active))
		}
		return all, err
	}
}

func (s *server) getMapping(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		t, err := s.Twin.DeviceType(ctx, c.Actor, c.Org, typeIn(c), active)
		if err != nil {
			return nil, err
		}
		for _, m := range t.Mappings {
			if m.Logical == c.Path("id") {
				return mappingOf(m, active), nil
			}
		}
		return nil, errs.E(errs.NotFound, "there are no mappings for this logical interface")
	}
}

func (s *server) getState(ctx context.Context, c *compat.Call) (any, error) {
	state, err := s.Twin.State(ctx, c.Actor, c.Org, typeIn(c), c.Path("device"), c.Path("id"))
	if err != nil {
		return nil, err
	}
	return state, nil
}

func (s *server) resetState(ctx context.Context, c *compat.Call) (any, error) {
	operation, _, err := readOperation(c)
	if err != nil {
		return nil, err
	}
	if operation != "reset-state" {
		return nil, errs.E(errs.Invalid, "operation must be reset-state")
	}
	state, err := s.Twin.Reset(ctx, c.Actor, c.Org, typeIn(c), c.Path("device"), c.Path("id"))
	if err != nil {
		return nil, err
	}
	return state, nil
}

var noEvent = errs.E(errs.NotFound, "the physical interface has no such event")

func eventAt(i twin.Item, event string) int {
	return slices.IndexFunc(i.Events, func(e twin.Event) bool { return e.ID == event })
}

func (s *server) addEvent(ctx context.Context, c *compat.Call) (any, error) {
	var e twin.Event
	if err := c.Read(&e); err != nil {
		return nil, err
	}
	_, err := s.Twin.Update(ctx, c.Actor, c.Org, twin.Physical, c.Path("id"), func(i *twin.Item) error {
		i.Events = append(i.Events, e)
		return nil
	})
	return e, err
}

func (s *server) removeEvent(ctx context.Context, c *compat.Call) (any, error) {
	_, err := s.Twin.Update(ctx, c.Actor, c.Org, twin.Physical, c.Path("id"), func(i *twin.Item) error {
		at := eventAt(*i, c.Path("event"))
		if at < 0 {
			return noEvent
		}
		i.Events = slices.Delete(i.Events, at, at+1)
		return nil
	})
	return nil, err
}
