package verify

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

// NoteFullQueue adds a client to the list of refusals, because another session's full queue or the server's full disk has refused it.
func (r *Service) NoteFullQueue(e quota.Event) {
	reason := fmt.Sprintf("the queue of a receiver is full (%s is %d), and its client.queue_full is refuse", e.Limit, e.Value)
	if e.Limit.OfOrg() {
		reason = fmt.Sprintf("queues that drop nothing have filled the organisation's limit (%s is %d); the longest is that of one receiver", e.Limit, e.Value)
	}
	if e.DiskFull {
		reason = "the server's disk is full; its administrator must free some space"
	}
	r.core.Refusals.NoteTimes(refusal.Refusal{
		Org: e.Org, Principal: e.Principal, Client: e.Client, Action: cmp.Or(e.Action, auth.Publish.String()),
		Reason:    reason,
		FullOwner: e.FullOwner, FullClient: e.FullClient, DiskFull: e.DiskFull,
	}, max(e.Count, 1))
}

// nameFullQueues adds the session with the full queue to each reason, if a may see all clients of the
// organisation. Otherwise it removes that name, which may be another customer's. It changes all in place.
func (r *Service) nameFullQueues(ctx context.Context, a iam.Actor, org auth.OrgID, all []refusal.Refusal) []refusal.Refusal {
	if !slices.ContainsFunc(all, func(x refusal.Refusal) bool { return x.FullOwner != "" }) {
		return all
	}
	seesAll := r.access.May(ctx, a, org, rbac.DeviceRead, rbac.WholeOrg) == nil
	for i := range all {
		x := &all[i]
		if !seesAll {
			x.FullOwner, x.FullClient = "", ""
		}
		if x.FullOwner != "" {
			x.Reason += fmt.Sprintf(": %s as %q; see keepmq queue list", x.FullOwner, x.FullClient)
		}
	}
	return all
}
