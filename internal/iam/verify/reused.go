package verify

import (
	"context"
	"maps"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// reusedIDs returns auth.Spec.Reused for a device, a gateway or an account that is limited to groups. The wildcard
// subscriptions of gateways and limited accounts queue the messages of all devices, and the grant filters them at delivery.
func (r *Service) reusedIDs(ctx context.Context, id profile.Identity) (map[string]int64, error) {
	var sources nameset.Union
	for _, part := range id.Parts {
		if !part.Rights.Limited && part.Rights.Set.Covers(rbac.Of(rbac.EventReceive, rbac.CommandReceive)) {
			return nil, nil
		}
		sources = append(sources, part.Devices...)
	}
	who := id.Ref.Principal
	isDevice := who.Kind == auth.Device || who.Kind == auth.Gateway
	if !isDevice && sources.MaxLen() == 0 {
		return nil, nil
	}
	lineages, err := r.devices.Lineages(ctx, who.Org)
	if err != nil || lineages.Empty() && !lineages.HasHandovers() {
		return nil, err
	}
	reused := lineages.Reused(append(sources, nameset.Of(id.Attached...)))
	if isDevice { // its session outlasts a hand-over, and may have the former customer's commands
		maps.Copy(reused, lineages.HandedOver(nameset.Union{nameset.Of(who.ID)}))
	}
	if len(reused) == 0 {
		return nil, nil
	}
	return reused, nil
}
