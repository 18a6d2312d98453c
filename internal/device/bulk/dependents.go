package bulk

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// usedAmongDeleted returns the devices that a job would delete, and that something refers to. Begin warns of them, because
// the deletions happen in the background. It starts from the references, which are few in any fleet.
func (s *Service) usedAmongDeleted(ctx context.Context, a iam.Actor, org auth.OrgID, n NewJob) ([]records.DeviceName, error) {
	if n.Action.Do != Delete && n.Action.Do != Erase {
		return nil, nil
	}
	ctx, walk, err := s.walk(ctx, a, org, n)
	if err != nil {
		return nil, unlessDenied(err)
	}
	selection, err := walk.Selection(ctx)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	uses, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]resource.Use, error) {
		return s.Access.References().UsesOf(ctx, tx, org, resource.ToDevice)
	})
	if err != nil {
		return nil, outage.Wrap(err)
	}
	var used []records.DeviceName
	for _, use := range uses {
		name := records.SplitName(use.Target)
		if len(n.Devices) == 0 || slices.Contains(n.Devices, name) {
			used = append(used, name)
		}
	}
	slices.SortFunc(used, compare)
	used, err = selection.Among(ctx, s.DB, slices.Compact(used))
	if err != nil || len(n.Devices) > 0 || n.fitsSelector() {
		return used, outage.Wrap(err)
	}
	return s.matching(ctx, a, org, n.Filter, used)
}

// matching returns the named devices that a filter finds.
func (s *Service) matching(ctx context.Context, a iam.Actor, org auth.OrgID, f Filter, names []records.DeviceName) (found []records.DeviceName, _ error) {
	for _, name := range names {
		if !strings.HasPrefix(name.ID, f.Prefix) {
			continue
		}
		narrowed := f
		narrowed.Type, narrowed.Prefix = name.Type, name.ID // it is the first device with that prefix
		rows, _, err := s.Find(ctx, a, org, narrowed, iam.Page{Limit: usualPage})
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(rows, func(row Row) bool { return row.Name() == name }) {
			found = append(found, name)
		}
	}
	return found, nil
}

// unlessDenied lets somebody delete named devices without the permission to read them.
func unlessDenied(err error) error {
	if errs.CodeOf(err) == errs.Denied {
		return nil
	}
	return err
}
