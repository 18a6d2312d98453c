package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/figure"
)

// This file handles devices that were handed over. For most panels the history hides the other customers' periods.
// Consumption divides by figure.Share.

func (s meterSource) shareOf(source string) figure.Share { return figure.ShareOf(s.tenures, source) }

func comparePeriods(a, b devices.Period) int {
	return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
}

// customerOf returns the group for which the source counts only a share of a meter, or "".
func (s meterSource) customerOf(meter string) string {
	if !s.shareOf(meter).Partly {
		return ""
	}
	return s.Group
}

// nameGroups adds the group to names that would otherwise be the same for different groups.
func nameGroups[T any](all []T, namesOf func(*T) (name *string, group string)) {
	groupOf, ambiguous := map[string]string{}, map[string]bool{}
	for i := range all {
		name, group := namesOf(&all[i])
		if other, seen := groupOf[*name]; seen && other != group {
			ambiguous[*name] = true
		}
		groupOf[*name] = group
	}
	for i := range all {
		if name, group := namesOf(&all[i]); ambiguous[*name] && group != "" {
			*name += " · " + group
		}
	}
}

// nameStacksByGroup tells apart the stacks of a meter that the panel counts for several customers.
func (c *Consumption) nameStacksByGroup() {
	nameGroups(c.Stacks, func(s *Stack) (*string, string) { return &s.Name, s.group })
}

// countsToo reports whether another source also counts the meter that m has just read, for some of the same time.
func (m *measurement) countsToo(other meterSource, meter string) bool {
	return other.fleet.Has(meter) && m.meter.Share.Overlaps(other.shareOf(meter), m.From(), m.To())
}

// limitTo narrows a caller's view to the group of a link or, without one, to its device.
// A link for a device stays with the customer who had the device when the link was made.
func (c *caller) limitTo(l Link) {
	c.group = l.Group
	switch {
	case l.Group != "":
		c.reader = c.reader.ForGroup(l.Group)
	case l.Device != "":
		c.device = l.Device
		c.reader = c.reader.AsOf(l.Created)
	}
}

// limitToCondition narrows what a caller sees to a report's recipient. A condition is about the devices as they are
// today, so a recipient who has no groups gets only their present customers' periods.
func (c *caller) limitToCondition(where string) {
	c.where = where
	if where != "" && !c.reader.Limited() {
		c.reader = c.reader.ForPresentCustomers()
	}
}

// ofOwnPeriods returns the alarms that were raised while one of a report's fleets had their devices.
func (r *reporter) ofOwnPeriods(ctx context.Context, all []alarm.Alarm) (own []alarm.Alarm, _ error) {
	isOwn := make([]bool, len(all))
	for _, fleet := range r.fleets {
		hasAt, err := fleet.HasAt(ctx)
		if err != nil {
			return nil, err
		}
		for i, a := range all {
			isOwn[i] = isOwn[i] || hasAt(a.Source, a.Raised)
		}
	}
	for i, a := range all {
		if isOwn[i] {
			own = append(own, a)
		}
	}
	return own, nil
}

// noteDeviceLinks is a devices.HandoverHook. See limitTo.
func noteDeviceLinks(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	const q = `SELECT COUNT(*) FROM dashboard_link WHERE org = $1 AND device = $2 AND COALESCE(group_id, '') = ''`
	n, err := store.Value[int](ctx, tx, q, org, h.Source)
	if err != nil || n == 0 {
		return "", err
	}
	return fmt.Sprintf("The links for this device (%d) stay with the earlier periods. Make a new one for the next customer.", n), nil
}

// withOpenLink selects the dashboards that have a link without a group or a device.
const withOpenLink = `d.id IN (SELECT dashboard FROM dashboard_link WHERE org = $1 AND COALESCE(group_id, '') = '' AND COALESCE(device, '') = '')`

// noteOpenLinks is a devices.HandoverHook. A link without a group or a device belongs to no customer, so only the owner can end it.
func noteOpenLinks(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	all, err := readDashboards(ctx, tx, org, withOpenLink)
	if err != nil {
		return "", err
	}
	device := records.SplitName(h.Source)
	namesDevice := func(s PanelSource) bool { return s.Group == "" && (s.Device == h.Source || s.Device == device.ID) }
	var names []string
	for _, d := range all {
		if slices.ContainsFunc(d.Definition.Panels, func(p Panel) bool { return slices.ContainsFunc(p.Sources, namesDevice) }) {
			names = append(names, safetext.Quote(d.Definition.Name))
		}
	}
	if len(names) == 0 {
		return "", nil
	}
	const format = "These dashboards name the device, and have links without a group, which show both customers' periods: %s. Revoke those that a customer has."
	return fmt.Sprintf(format, safetext.Ellipsis(strings.Join(names, ", "), 300)), nil
}
