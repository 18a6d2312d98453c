package audit

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ActorsOf returns who did an action to one target in an organisation, the latest first.
func ActorsOf(ctx context.Context, tx *store.Tx, org auth.OrgID, action, target string) ([]string, error) {
	const q = `SELECT actor FROM audit_search WHERE org = $1 AND target = $2 AND action || '' = $3 ORDER BY seq DESC`
	actors, err := store.Column[string](ctx, tx, q, string(org), targetTerm(tx, target), action)
	if err != nil {
		return nil, fmt.Errorf("search the audit log: %w", err)
	}
	return actors, nil
}

// TargetKey returns the key of any target in the result of ActorsByTarget.
func TargetKey(tx *store.Tx, target string) string { return targetTerm(tx, target) }
