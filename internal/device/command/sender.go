package command

import (
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Belongings returns how the queued commands of a leaver are listed and ended. They count as one belonging.
// Those of API keys need none: they go on with a key that is handed over, and a deleted key never returns.
func Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.CommandReceive), List: listQueues, End: endQueue}
}

func listQueues(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	var all []access.Belonging
	for owner := range owners {
		if owner.Kind != auth.Person {
			continue
		}
		const q = `SELECT EXISTS (SELECT 1 FROM device_command WHERE org = $1 AND status = 'queued' AND sender = $2)
			OR EXISTS (SELECT 1 FROM command_broadcast WHERE org = $1 AND state = 'queueing' AND sender = $2)`
		waiting, err := store.Value[bool](ctx, tx, q, org, owner.String())
		if err != nil {
			return nil, errs.While("look for queued commands", err)
		}
		if waiting {
			all = append(all, access.Belonging{Kind: "queue", ID: "commands", Owner: owner, Ends: "the commands that they sent and that still wait are not delivered"})
		}
	}
	return all, nil
}

// endQueue takes the rights from a sender's commands, each of which is then cancelled when its turn comes.
func endQueue(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	rights, err := json.Marshal(iam.StoredActor{Principal: b.Owner}.Ended())
	if err != nil {
		return err
	}
	const single = `UPDATE device_command SET rights = $3 WHERE org = $1 AND status = 'queued' AND sender = $2 AND broadcast = ''`
	if err := store.Exec(ctx, tx, single, e.Org, b.Owner.String(), string(rights)); err != nil {
		return err
	}
	return store.Exec(ctx, tx, `UPDATE command_broadcast SET rights = $3 WHERE org = $1 AND sender = $2`, e.Org, b.Owner.String(), string(rights))
}
