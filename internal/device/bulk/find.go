package bulk

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// States by which devices are found.
const (
	Connected = "connected" // now, as far as was written: it is some seconds old
	Away      = "away"      // connected before, and not now
	Disabled  = "disabled"
)

// A Filter chooses devices. The zero Filter chooses all.
type Filter struct {
	Type    string // of this type only
	Prefix  string // whose id begins with this
	Gateway string // attached to this gateway ("type:id")
	Group   string // in this resource group
	State   string // Connected, Away, or a state of package inventory; empty: any
	Search  string `json:",omitempty"` // as in inventory.Filter
	Where   string `json:",omitempty"` // a condition of package selector
}

// OfInventory returns f as the inventory takes it, and whether only the inventory can apply it.
func (f Filter) OfInventory() (inventory.Filter, bool) {
	ownState := f.State == "" || f.State == Connected || f.State == Away || f.State == Disabled
	of := inventory.Filter{Search: f.Search, Type: f.Type, Prefix: f.Prefix, Gateway: f.Gateway, Group: f.Group, State: f.State, Where: f.Where}
	return of, f.Search != "" || f.Where != "" || !ownState
}

func (f Filter) check() error {
	if f.Group != "" && f.Gateway != "" {
		return errs.E(errs.Invalid, "choose by group or by gateway, not by both")
	}
	if of, needed := f.OfInventory(); needed {
		if err := of.Check(); err != nil {
			return err
		}
	}
	if f.Type != "" {
		if err := auth.CheckName("type", f.Type); err != nil {
			return err
		}
	}
	if f.Prefix != "" {
		return auth.CheckDeviceID("prefix", f.Prefix)
	}
	return nil
}

// A Row is a device that was found.
type Row struct {
	records.Device
	Seen presence.State // its last connection; zero: it never had one
}

func (f Filter) has(r Row) bool {
	switch f.State {
	case Connected:
		return r.Seen.Connected
	case Away:
		return r.Seen.Client != "" && !r.Seen.Connected
	case Disabled:
		return r.Disabled
	}
	return true
}

const (
	usualPage = 100
	maxPage   = 1000
)

// Find lists the devices that f chooses and a may see. What it costs follows from the
// length of the page, and not from how many devices there are. A page can be short, or
// empty, and not be the last.
func (s *Service) Find(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, p iam.Page) ([]Row, string, error) {
	if err := f.check(); err != nil {
		return nil, "", err
	}
	if of, needed := f.OfInventory(); needed {
		return s.search(ctx, a, org, of, p)
	}
	switch {
	case f.Group != "":
		return s.inGroup(ctx, a, org, f, p)
	case f.Gateway == "" && (f.State == Connected || f.State == Away):
		return s.byState(ctx, a, org, f, p)
	}
	of := devices.DeviceFilter{Type: f.Type, Prefix: f.Prefix, Gateway: f.Gateway}
	if f.State == Disabled {
		yes := true
		of.Disabled = &yes
	}
	if f.Gateway != "" && f.State != "" {
		p.Limit = maxPage // few of them may be chosen
	}
	devices, next, err := s.Devices.Devices(ctx, a, org, of, p)
	if err != nil {
		return nil, "", err
	}
	rows, err := s.rows(ctx, a, org, f, devices)
	return rows, next, err
}

// rows adds to devices what is known of their connections, and leaves out those that are
// not in the state that f chooses.
func (s *Service) rows(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, devices []records.Device) ([]Row, error) {
	seen, err := s.Presence.Of(ctx, a, org, devices)
	if err != nil {
		return nil, err
	}
	rows := make([]Row, 0, len(devices))
	for _, d := range devices {
		r := Row{d, seen[records.DeviceName{Type: d.Type, ID: d.ID}]}
		if f.has(r) {
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// search finds devices by name in the inventory.
func (s *Service) search(ctx context.Context, a iam.Actor, org auth.OrgID, f inventory.Filter, p iam.Page) ([]Row, string, error) {
	found, err := s.Inventory.Find(ctx, a, org, inventory.Query{Filter: f, Page: p})
	if err != nil {
		return nil, "", err
	}
	rows := make([]Row, len(found.Rows))
	for i, row := range found.Rows {
		rows[i] = Row{row.Device, row.Connection}
	}
	return rows, found.Next, nil
}

// inGroup finds devices of a resource group.
func (s *Service) inGroup(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, p iam.Page) ([]Row, string, error) {
	names, next, err := s.Devices.GroupMembers(ctx, a, org, f.Group, iam.Page{Limit: maxPage, After: p.After})
	if err != nil {
		return nil, "", err
	}
	names = slices.DeleteFunc(names, func(d records.DeviceName) bool {
		return f.Type != "" && d.Type != f.Type || !strings.HasPrefix(d.ID, f.Prefix)
	})
	devices, err := s.Devices.DevicesNamed(ctx, a, org, names)
	if err != nil {
		return nil, "", err
	}
	rows, err := s.rows(ctx, a, org, f, devices)
	return rows, next, err
}

// byState finds devices that are connected, or are not any more.
func (s *Service) byState(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, p iam.Page) ([]Row, string, error) {
	after, err := position(p.After)
	if err != nil {
		return nil, "", err
	}
	limit := min(cmp.Or(max(p.Limit, 0), usualPage), maxPage-1)
	states, err := s.Presence.Devices(ctx, a, org, f.State == Connected, f.Type, f.Prefix, after, limit+1)
	if err != nil {
		return nil, "", err
	}
	names := make([]records.DeviceName, len(states))
	seen := make(map[records.DeviceName]presence.State, len(states))
	for i, x := range states {
		names[i] = records.DeviceName{Type: x.Type, ID: x.Device}
		seen[names[i]] = x
	}
	names, next := cut(names, limit)
	devices, err := s.Devices.DevicesNamed(ctx, a, org, names)
	if err != nil {
		return nil, "", err
	}
	rows := make([]Row, len(devices))
	for i, d := range devices {
		rows[i] = Row{d, seen[records.DeviceName{Type: d.Type, ID: d.ID}]}
	}
	return rows, next, nil
}

func compare(a, b records.DeviceName) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID))
}

// cut shortens names to a page, and returns the position of the next; "": there is none.
func cut(names []records.DeviceName, size int) ([]records.DeviceName, string) {
	if len(names) <= size {
		return names, ""
	}
	last := names[size-1]
	return names[:size], last.Type + ":" + last.ID
}

// position reads what cut returned.
func position(s string) (records.DeviceName, error) {
	if s == "" {
		return records.DeviceName{}, nil
	}
	typ, id, ok := strings.Cut(s, ":")
	if !ok || auth.CheckName("type", typ) != nil || auth.CheckDeviceID("id", id) != nil {
		return records.DeviceName{}, errs.E(errs.Invalid, "after is not a position in this list; start again without it")
	}
	return records.DeviceName{Type: typ, ID: id}, nil
}
