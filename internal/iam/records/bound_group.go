package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The name of a deleted group can be given to another customer. So whatever names a group is bound to that one group: it stores
// GroupCreated beside the name, and asks GroupIsGone before it acts. It says so while its group is gone. Somebody chooses the later
// group of that name by saving the item unchanged; an edit of something else does not.

// GoneBeforeBinding stands in for the creation time of a group that was deleted before an item of an earlier release was bound to it.
const GoneBeforeBinding = -1

// GroupCreated returns when a group was created, in microseconds, or 0 if there is none or it is being deleted.
func GroupCreated(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (int64, error) {
	g, err := ReadGroup(ctx, tx, org, id)
	if errs.CodeOf(err) == errs.NotFound {
		return 0, nil
	}
	if err != nil || g.State == GroupDeleting {
		return 0, err
	}
	return g.Created.UnixMicro(), nil
}

// GroupIsGone reports whether the group for which GroupCreated has returned created was deleted, even if another has its name now.
func GroupIsGone(ctx context.Context, tx *store.Tx, org auth.OrgID, id string, created int64) (bool, error) {
	present, err := GroupCreated(ctx, tx, org, id)
	return present == 0 || present != created, err
}

// GoneGroupName returns what to select by in place of a group that is gone. No group can have that name.
func GoneGroupName(id string) string { return id + " (deleted)" }
