package verify

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// reusedIDs returns auth.Spec.Reused for a gateway or an account that is limited to groups. Their
// wildcard subscriptions queue the messages of all devices, and the grant filters at delivery.
func (r *Service) reusedIDs(ctx context.Context, id profile.Identity) (map[string]int64, error) {
	var sources nameset.Union
	for _, part := range id.Parts {
		if !part.Rights.Limited && part.Rights.Set.Covers(rbac.Of(rbac.EventReceive, rbac.CommandReceive)) {
			return nil, nil
		}
		sources = append(sources, part.Devices...)
	}
	if sources.MaxLen()+len(id.Attached) == 0 {
		return nil, nil
	}
	lineages, err := r.devices.Lineages(ctx, id.Ref.Principal.Org)
	if err != nil || lineages.Empty() {
		return nil, err
	}
	return lineages.Reused(append(sources, nameset.Of(id.Attached...))), nil
}
