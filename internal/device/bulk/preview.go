package bulk

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Preview makes the checks of Begin, and returns the job's devices that exist. It changes nothing.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, n NewJob) (devices.Sample, error) {
	chosen, err := s.prepare(ctx, a, org, &n)
	if err != nil {
		return chosen, err
	}
	if n.Action.Do == Group {
		if _, err := s.Devices.Group(ctx, a, org, n.Action.Group); errs.CodeOf(err) == errs.NotFound {
			return chosen, err
		}
	}
	if len(n.Devices) == 0 || n.Action.Do == Erase { // a deleted device can still be erased
		return chosen, nil
	}
	found, err := s.Devices.DevicesNamed(ctx, a, org, n.Devices)
	chosen = devices.Sample{}
	for _, d := range found {
		chosen.Add([]records.DeviceName{d.Name()})
	}
	return chosen, err
}

// prepare checks a job, sorts the devices that it names, and counts them.
func (s *Service) prepare(ctx context.Context, a iam.Actor, org auth.OrgID, n *NewJob) (devices.Sample, error) {
	if err := s.mayBegin(ctx, a, org, n); err != nil {
		return devices.Sample{}, err
	}
	chosen, err := s.Choose(ctx, a, org, *n)
	if err != nil {
		return chosen, err
	}
	if n.Action.Do == Lock && chosen.Count > records.MaxLocks {
		return chosen, errs.E(errs.Invalid, "this would take %d locks, and an organisation may have %d; disable the devices instead, or lock their type",
			chosen.Count, records.MaxLocks)
	}
	switch n.Action.Do { // warn now, because the changes happen in the background
	case Group:
		s.Devices.WarnOfJoining(ctx, org, n.Action.Group, chosen)
	case Delete, Erase:
		s.Devices.WarnOfDeletion(ctx, org, chosen)
	}
	return chosen, nil
}

func (s *Service) mayBegin(ctx context.Context, a iam.Actor, org auth.OrgID, n *NewJob) error {
	if a.Scoped {
		return errs.E(errs.Denied, "an application that acts on your behalf cannot start jobs; do it yourself")
	}
	if err := n.check(); err != nil {
		return err
	}
	if err := s.Access.May(ctx, a, org, n.Action.needs(), rbac.SomeDevices); err != nil {
		return err
	}
	if n.Action.Do == Lock {
		if err := s.Access.May(ctx, a, org, rbac.LockWrite, rbac.WholeOrg); err != nil {
			return err
		}
	}
	if n.Action.Do == Erase {
		if err := s.Devices.MayErase(ctx, a, org); err != nil {
			return err
		}
	}
	return s.checkGroup(ctx, a, org, n.Action.Group)
}

// Choose returns the devices of a job, whatever its action. It refuses a condition with an unknown name.
func (s *Service) Choose(ctx context.Context, a iam.Actor, org auth.OrgID, n NewJob) (devices.Sample, error) {
	var chosen devices.Sample
	if len(n.Devices) > 0 {
		chosen.Add(n.Devices)
		return chosen, nil
	}
	ctx, walk, err := s.walk(ctx, a, org, n)
	if err != nil {
		return chosen, err
	}
	if err := walk.Reach.CheckCondition(ctx, s.DB, n.Filter.Where); err != nil {
		return chosen, err
	}
	if !n.fitsSelector() {
		return s.chooseFound(ctx, a, org, n.Filter)
	}
	selection, err := walk.Selection(ctx)
	if err != nil {
		return chosen, outage.Wrap(err)
	}
	if n.Filter.Group == "" { // the inventory is faster, but needs group:read for a group
		return s.chooseFound(ctx, a, org, n.Filter)
	}
	err = selection.Each(ctx, s.DB, func(names []records.DeviceName) error {
		chosen.Add(names)
		return nil
	})
	return chosen, outage.Wrap(err)
}

// maxCounted bounds the devices that are counted page by page.
const maxCounted = 20_000

// chooseFound implements Choose with Find.
func (s *Service) chooseFound(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter) (devices.Sample, error) {
	var chosen devices.Sample
	page := iam.Page{Limit: maxPage}
	for {
		rows, next, err := s.Find(ctx, a, org, f, page)
		if err != nil {
			return chosen, err
		}
		for _, row := range rows {
			chosen.Add([]records.DeviceName{row.Name()})
		}
		if next == "" {
			return chosen, nil
		}
		// The inventory counts the other pages at once, but does not know these two states.
		if f.State != Connected && f.State != Away {
			filter, _ := f.OfInventory()
			counts, err := s.Inventory.Count(ctx, a, org, filter)
			chosen.Count = int64(counts.Of(f.State))
			return chosen, err
		}
		if chosen.Count >= maxCounted {
			chosen.More = true
			return chosen, nil
		}
		page.After = next
	}
}
