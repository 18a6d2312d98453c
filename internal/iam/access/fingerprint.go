package access

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Fingerprint returns a text that two actors share only if they hold the same permissions in org,
// each for the same groups. It decides nothing, and ignores locks.
func (r *Guard) Fingerprint(ctx context.Context, a iam.Actor, org auth.OrgID) (string, error) {
	h, err := r.Holder(ctx, a, org)
	if err != nil {
		return "", err
	}
	parts := make([]string, len(h.Rights))
	for i, rights := range h.Rights {
		parts[i] = fmt.Sprintf("%#v", rights)
	}
	allowed := rbac.Allow(h)
	limited, groups := h.Reach(rbac.CommandPublish)
	whereItSends := rbac.Rights{Set: rbac.Of(rbac.CommandReceive), Limited: limited, Groups: groups}
	if allowed.Has(rbac.CommandPublish) && !h.Rights.Covers(whereItSends) {
		parts = append(parts, a.Principal.String()) // it may see some commands only as their sender
	}
	slices.Sort(parts)
	return fmt.Sprint(uint64(allowed), h.System, slices.Compact(parts)), nil
}
