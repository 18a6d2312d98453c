package queueadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxExamples is how many of the selected sessions a bulk deletion names.
const maxExamples = 20

// An OfflineFilter selects offline sessions. A session must match every field that is set, and at least one must be set.
type OfflineFilter struct {
	For  time.Duration // offline for at least so long
	User string        // of this MQTT user
}

// Offline describes the sessions that a bulk deletion has ended, or would end.
type Offline struct {
	Sessions, Messages int64
	Fullest            []engine.Queue // up to maxExamples of them
}

// DeleteOffline ends the offline sessions that match, with their subscriptions and messages. With dryRun, it only
// describes them. It leaves the sessions of the server and of bridges, and those whose client connects meanwhile.
func (s *Service) DeleteOffline(ctx context.Context, a iam.Actor, org auth.OrgID, filter OfflineFilter, dryRun bool) (Offline, error) {
	if err := s.may(ctx, a, org, rbac.OrgWrite); err != nil {
		return Offline{}, err
	}
	if filter.For < 0 || filter == (OfflineFilter{}) {
		return Offline{}, errs.E(errs.Invalid, "say for how long the sessions have been offline, or name their user, or both")
	}
	since := time.Now().Add(-filter.For)
	found, err := s.findOffline(ctx, org, filter.User, since)
	if err != nil {
		return Offline{}, err
	}
	ids := slices.Collect(maps.Keys(found))
	selected := summarise(found, ids)
	if dryRun || len(ids) == 0 {
		return selected, nil
	}
	// The audit record is written first, so that no message is dropped without a record.
	detail := map[string]any{"sessions": selected.Sessions, "messages": selected.Messages, "offline_seconds": int64(filter.For / time.Second)}
	if filter.User != "" {
		detail["user"] = filter.User
	}
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		return a.Record(ctx, tx, org, "queue.delete-offline", string(org), detail)
	})
	if err != nil {
		return Offline{}, fmt.Errorf("record the deletion of sessions: %w", err)
	}
	deleted, err := s.Engine.DeleteOffline(ctx, org, ids, since)
	if err != nil {
		return Offline{}, errs.Wrap(errs.Unavailable, err, fmt.Sprintf("stopped after %d of %d sessions; try again to delete the rest", len(deleted), len(ids)))
	}
	gone := make([]engine.Queue, len(deleted))
	for i, id := range deleted {
		gone[i] = found[id]
	}
	s.resolveAlerts(ctx, gone...)
	return summarise(found, deleted), nil
}

// findOffline returns, by ID, the queues of clients that have been offline since a time or longer. user may be empty.
func (s *Service) findOffline(ctx context.Context, org auth.OrgID, user string, since time.Time) (map[uint64]engine.Queue, error) {
	found := map[uint64]engine.Queue{}
	err := s.Engine.EachQueue(ctx, org, func(q engine.Queue) {
		owner := q.Session.Owner
		owned := user == "" || owner.Kind == auth.User && owner.ID == user
		if owned && owner.Kind != auth.System && q.OfflineSince(since) {
			found[q.ID] = q
		}
	})
	if err != nil {
		return nil, err
	}
	// Read after the sessions, so that it has every bridge that owns one of them.
	exceptions, err := s.OrgLimits.Exceptions(ctx, org)
	if err != nil {
		return nil, err
	}
	isBridge := map[auth.Principal]bool{}
	for _, client := range exceptions {
		isBridge[client.Principal] = client.Bridge != ""
	}
	maps.DeleteFunc(found, func(_ uint64, q engine.Queue) bool { return isBridge[q.Session.Owner] })
	return found, nil
}

func summarise(queues map[uint64]engine.Queue, ids []uint64) Offline {
	sum := Offline{Sessions: int64(len(ids))}
	for _, id := range ids {
		sum.Messages += queues[id].Messages
		sum.Fullest = keepFullest(sum.Fullest, queues[id], maxExamples)
	}
	return sum
}
