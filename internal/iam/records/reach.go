package records

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NewReach returns the reach that stands for some rights, with the groups that have those names now.
func NewReach(ctx context.Context, tx *store.Tx, org auth.OrgID, held rbac.Held) (*iam.Reach, error) {
	reach := &iam.Reach{Groups: map[string]int64{}}
	for _, part := range held {
		reach.Parts = append(reach.Parts, iam.ReachPart{Permissions: part.Set.String(), Limited: part.Limited, Groups: part.Groups})
		for _, name := range part.Groups {
			created, err := GroupCreated(ctx, tx, org, name)
			if err != nil {
				return nil, err
			}
			if created != 0 {
				reach.Groups[name] = created
			}
		}
	}
	return reach, nil
}

// RightsOfReach returns the rights that a reach stands for now, without the groups that were deleted.
func RightsOfReach(ctx context.Context, tx *store.Tx, org auth.OrgID, reach *iam.Reach) (rbac.Held, error) {
	present := map[string]bool{}
	for name, created := range reach.Groups {
		isGone, err := GroupIsGone(ctx, tx, org, name, created)
		if err != nil {
			return nil, err
		}
		present[name] = !isGone
	}
	held := reach.Held()
	for i := range held {
		held[i].Groups = slices.DeleteFunc(held[i].Groups, func(name string) bool { return !present[name] })
	}
	return held, nil
}

// ReachOfOwner returns the reach for an item from before stored format 20, which had its owner's rights.
// It is nil if the owner has gone, because nothing then says what the item used to reach.
func ReachOfOwner(ctx context.Context, tx *store.Tx, org auth.OrgID, owner iam.StoredActor) (*iam.Reach, error) {
	standing, err := ReadStanding(ctx, tx, org, owner.Principal, time.Now())
	if err != nil || owner.HasEnded() || standing.Lapse == OwnerRemoved {
		return nil, err
	}
	return NewReach(ctx, tx, org, standing.Rights)
}
