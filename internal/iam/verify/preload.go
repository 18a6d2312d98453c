package verify

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Preload caches the rows that Renew will read for refs, with a few queries for all of them. It decides nothing.
//
// After a lock, all connected clients of an organisation are renewed within a second, which is too short for one query
// each. And in a cluster the caches are usually cold, because a replica or an earlier leader has admitted the clients.
func (r *Service) Preload(ctx context.Context, refs []auth.Ref) error {
	refs = slices.DeleteFunc(slices.Clone(refs), func(ref auth.Ref) bool {
		return r.access.Unlocked(ctx, access.LockedRef(ref)) != nil // Renew reads nothing for these
	})
	if err := r.access.Preload(ctx, refs); err != nil {
		return err
	}
	holders := map[string]*access.Account{}
	for _, ref := range refs {
		a := r.access.Cached(ref.Principal)
		for proof := range strings.SplitSeq(ref.Credential, ",") {
			if shown, ok := parseShown(proof); ok && a != nil {
				holders[shown.Serial] = a
			}
		}
	}
	return certificates.Preload(ctx, r.certificates, holders)
}
