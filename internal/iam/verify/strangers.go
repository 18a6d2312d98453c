package verify

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RefusedStrangers lists, for an administrator, the refused clients that named no organisation, or
// one that has never existed. Those of an organisation are for its own people alone.
func (r *Service) RefusedStrangers(ctx context.Context, a iam.Actor) ([]refusal.Refusal, error) {
	if err := a.MayAdminister(); err != nil {
		return nil, err
	}
	named := r.core.Refusals.Orgs()
	known, err := store.Column[string](store.ForAll(ctx), r.core, `SELECT id FROM org UNION ALL SELECT id FROM retired_org`)
	if err != nil {
		return nil, iam.Outage.Wrap(err)
	}
	slices.Sort(known)
	unknown := slices.DeleteFunc(named, func(org string) bool {
		_, found := slices.BinarySearch(known, org)
		return found
	})
	all := r.core.Refusals.ListAll(unknown)
	for i, x := range all {
		if x.Org != "" && x.Reason == refusals.ErrNobody.Error() {
			all[i].Reason = fmt.Sprintf("%s %s; to move it here, run keepmq org create NAME --id %[2]s", refusals.NoSuchOrg, x.Org)
		}
	}
	return all, nil
}
