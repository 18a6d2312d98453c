package inventory

import (
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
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
	Where    string // a condition of package selector
	Disabled *bool
	State    string // a state, or InAlarm
}

// Check refuses a filter that Find would refuse.
func (f Filter) Check() error {
	if f.State != "" && f.State != InAlarm && !slices.Contains(stateNames[:], f.State) {
		return errs.E(errs.Invalid, "state must be online, offline, refused, disabled or alarm, is %.40q", f.State)
	}
	if _, err := selector.Parse(f.Where); err != nil {
		return err
	}
	_, err := parseSearch(f.Search)
	return err
}

// A Query asks for a page of devices.
type Query struct {
	Filter
	Sort string // one of Orders, or ByChannel and a name, with a leading "-" to reverse it; "": by name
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

// Count counts the devices that f selects and that the actor may see. It ignores f.State.
func (s *Service) Count(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter) (Counts, error) {
	chosen, err := s.choose(ctx, a, org, Query{Filter: f, Page: iam.Page{Limit: 1}})
	return chosen.counts, err
}

// Find returns a page of the devices that q selects and that the actor may see.
func (s *Service) Find(ctx context.Context, a iam.Actor, org auth.OrgID, q Query) (Result, error) {
	chosen, err := s.choose(ctx, a, org, q)
	if err != nil {
		return Result{}, err
	}
	rows, err := s.rowsNamed(ctx, a, org, chosen.names)
	if err != nil {
		return Result{}, err
	}
	for i := range rows {
		rows[i].SortedBy = chosen.values[rows[i].Name()]
	}
	return Result{Rows: rows, Next: chosen.next, Counts: chosen.counts}, nil
}

func (s *Service) choose(ctx context.Context, a iam.Actor, org auth.OrgID, q Query) (choice, error) {
	chosen, err := s.chooseWith(ctx, a, org, q, newSummaryCondition(s.readerOf(org), q.Where))
	if errors.Is(err, errNotInSummaries) {
		return s.chooseWith(ctx, a, org, q, nil)
	}
	return chosen, err
}

// chooseWith leaves the query's condition to the registry if condition is nil.
func (s *Service) chooseWith(ctx context.Context, a iam.Actor, org auth.OrgID, q Query, condition *summaryCondition) (choice, error) {
	sel, err := s.newSelection(ctx, a, org, q.Filter, condition)
	if err != nil {
		return choice{}, err
	}
	p, err := newPage(sel, q.Sort, q.Page)
	if err != nil {
		return choice{}, err
	}
	c := s.catalog(org)
	if err := c.update(ctx); err != nil {
		return choice{}, outage.Wrap(err)
	}
	if p.by == ByChannel {
		select {
		case s.sorting <- struct{}{}:
			defer func() { <-s.sorting }()
		case <-ctx.Done():
			return choice{}, outage.Wrap(ctx.Err())
		}
		p.values = newValues(c.size())
		if err := s.Latest(ctx, a, org, p.channel, p.values.add); err != nil {
			return choice{}, err
		}
		p.values.convert()
	}
	alarms, err := s.Alarms(ctx, org)
	if err != nil {
		return choice{}, outage.Wrap(err)
	}
	refusals := s.Refusals.List(string(org))
	if p.by == ByChannel {
		if p.after == nil && p.values.indexBest(p.descending, p.size) {
			if chosen, err := c.choose(p, alarms, refusals); err != nil || chosen.endsWithNumber() {
				return chosen, err
			}
		}
		p.values.indexAll()
	}
	return c.choose(p, alarms, refusals)
}

// newSelection checks the caller and the filter, and gathers the data that the summaries lack.
func (s *Service) newSelection(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, condition *summaryCondition) (*selection, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	if err := f.Check(); err != nil {
		return nil, err
	}
	sel := &selection{Filter: f, caller: a.Principal, condition: condition}
	sel.terms, err = parseSearch(f.Search)
	if err != nil {
		return nil, err
	}
	var inRegistry selector.Selector
	if condition == nil {
		inRegistry.Where = f.Where
	}
	sel.within, err = s.Devices.Matcher(ctx, reach, inRegistry)
	if err != nil {
		return nil, err
	}
	if f.Group != "" {
		_, groups, err := s.Devices.Reach(ctx, a, org, rbac.GroupRead, rbac.Group(f.Group))
		if err != nil {
			return nil, err
		}
		members, err := s.Devices.Matcher(ctx, groups, selector.Selector{Group: f.Group})
		if err != nil {
			return nil, err
		}
		sel.within.Within = append(sel.within.Within, members.Within...)
	}
	sel.alarmed, err = s.alarmsVisibleTo(ctx, a, org)
	return sel, err
}

// alarmsVisibleTo returns the devices whose alarms the actor may see.
func (s *Service) alarmsVisibleTo(ctx context.Context, a iam.Actor, org auth.OrgID) (devices.Matcher, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.AlertRead, rbac.SomeDevices)
	if errs.CodeOf(err) == errs.Denied {
		return devices.Matcher{Within: []nameset.Union{nil}}, nil
	}
	if err != nil {
		return devices.Matcher{}, err
	}
	return s.Devices.Matcher(ctx, reach, selector.Selector{})
}

// rowsNamed reads devices with the caller's rights, in the order of names.
func (s *Service) rowsNamed(ctx context.Context, a iam.Actor, org auth.OrgID, names []records.DeviceName) ([]Row, error) {
	found, err := s.Devices.DevicesNamed(ctx, a, org, names)
	if err != nil {
		return nil, err
	}
	place := make(map[records.DeviceName]int, len(names))
	for i, name := range names {
		place[name] = i
	}
	slices.SortFunc(found, func(a, b records.Device) int { return place[a.Name()] - place[b.Name()] })
	return s.Rows(ctx, a, org, found...)
}
