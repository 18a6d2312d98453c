package inventory

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Filter selects devices. The zero Filter selects all.
type Filter struct {
	// Search has words, and phrases in quotation marks. Each must occur somewhere in the
	// device's TYPE:ID, serial number, description, place or model.
	Search   string
	Type     string
	Prefix   string // of the ID, in the same case
	Gateway  string // as TYPE:ID
	Group    string
	Disabled *bool
	State    string // a state, or InAlarm
}

// Check refuses a filter that Find would refuse.
func (f Filter) Check() error {
	if f.State != "" && f.State != InAlarm && !slices.Contains(stateNames[:], f.State) {
		return errs.E(errs.Invalid, "state must be online, offline, refused, disabled or alarm, is %.40q", f.State)
	}
	_, err := parseSearch(f.Search)
	return err
}

// A Query asks for a page of devices.
type Query struct {
	Filter
	Sort string // one of Orders, with a leading "-" to reverse it; "": by name
	Page iam.Page
}

// Counts says how many devices are in each state.
type Counts struct {
	Total    int `json:"total"`
	Online   int `json:"online" doc:"Connected, or attached to a connected gateway."`
	Offline  int `json:"offline"`
	Refused  int `json:"refused" doc:"Offline, and the last attempt to connect was refused."`
	Disabled int `json:"disabled"`
	InAlarm  int `json:"in_alarm" doc:"With an open alarm. These also count under their state."`

	MoreRefused bool `json:"more_refused,omitempty" doc:"The server has forgotten some refusals, so some offline devices may have been refused too."`
}

// Of returns the count for the State of a Filter.
func (c Counts) Of(state string) int {
	return map[string]int{"": c.Total, Online: c.Online, Offline: c.Offline, Refused: c.Refused, Disabled: c.Disabled, InAlarm: c.InAlarm}[state]
}

// A Result is a page of devices.
type Result struct {
	Rows   []Row
	Next   string // the After of the next page; "": this is the last
	Counts Counts // of all that the filter selects, apart from its State
}

// Ready reports whether a query would be answered without delay. If not, it has started to
// read the organisation's devices, and Run continues that.
func (s *Service) Ready(ctx context.Context, a iam.Actor, org auth.OrgID) (bool, error) {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return false, err
	}
	done, err := s.catalog(org).step(ctx)
	return done, outage.Wrap(err)
}

// Count counts the devices that f selects, apart from its State, and that a may see.
func (s *Service) Count(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter) (Counts, error) {
	sel, err := s.newSelection(ctx, a, org, f)
	if err != nil {
		return Counts{}, err
	}
	c := s.catalog(org)
	if err := c.update(ctx); err != nil {
		return Counts{}, outage.Wrap(err)
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	sel.apply(c.all, func(int) {})
	return sel.counts, nil
}

// Find returns a page of the devices that q selects and a may see.
func (s *Service) Find(ctx context.Context, a iam.Actor, org auth.OrgID, q Query) (Result, error) {
	sel, err := s.newSelection(ctx, a, org, q.Filter)
	if err != nil {
		return Result{}, err
	}
	p, err := newPage(sel, q.Sort, q.Page)
	if err != nil {
		return Result{}, err
	}
	c := s.catalog(org)
	if err := c.update(ctx); err != nil {
		return Result{}, outage.Wrap(err)
	}
	c.mu.RLock()
	names, next := p.of(c.all)
	c.mu.RUnlock()

	rows, err := s.rowsNamed(ctx, a, org, names, sel.alarms)
	if err != nil {
		return Result{}, err
	}
	return Result{Rows: rows, Next: next, Counts: sel.counts}, nil
}

// newSelection checks the caller and the filter, and gathers what the summaries do not have.
func (s *Service) newSelection(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter) (*selection, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	if err := f.Check(); err != nil {
		return nil, err
	}
	sel := &selection{Filter: f}
	sel.terms, err = parseSearch(f.Search)
	if err != nil {
		return nil, err
	}
	sel.restricted = f.Group != "" || reach.All() != nil
	if sel.restricted {
		sel.within, err = s.namesWithin(ctx, a, org, reach, f.Group)
		if err != nil {
			return nil, err
		}
	}
	sel.alarms, err = s.Alarms(ctx, a, org)
	if err != nil {
		return nil, err
	}
	refusals := s.Refusals.List(string(org))
	sel.refusals = lastRefusals(refusals)
	sel.crowded = refusal.Crowded(refusals)
	return sel, nil
}

// namesWithin returns the devices that are within reach and, unless group is "", in that group.
func (s *Service) namesWithin(ctx context.Context, a iam.Actor, org auth.OrgID, reach devices.Reach, group string) ([]records.DeviceName, error) {
	if reach.All() == nil {
		return s.Devices.GroupDevices(ctx, a, org, group)
	}
	var reached []records.DeviceName
	query, args := reach.Names([]any{org})
	reached, err := store.Collect(ctx, s.DB, func(d *records.DeviceName) []any { return []any{&d.Type, &d.ID} }, query, args...)
	if err != nil || group == "" {
		return reached, outage.Wrap(err)
	}
	members, err := s.Devices.GroupDevices(ctx, a, org, group)
	if err != nil {
		return nil, err
	}
	isMember := make(map[records.DeviceName]bool, len(members))
	for _, name := range members {
		isMember[name] = true
	}
	return slices.DeleteFunc(reached, func(name records.DeviceName) bool { return !isMember[name] }), nil
}

// rowsNamed reads devices with the caller's rights, in the order of names.
func (s *Service) rowsNamed(ctx context.Context, a iam.Actor, org auth.OrgID, names []records.DeviceName, alarms map[string]int) ([]Row, error) {
	found, err := s.Devices.DevicesNamed(ctx, a, org, names)
	if err != nil {
		return nil, err
	}
	place := make(map[records.DeviceName]int, len(names))
	for i, name := range names {
		place[name] = i
	}
	slices.SortFunc(found, func(a, b records.Device) int { return place[nameOf(a)] - place[nameOf(b)] })
	return s.rows(ctx, a, org, found, alarms)
}
