package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// UseOwnTopics turns on the own topics of e's organisation, as part of a change that needs them.
func UseOwnTopics(ctx context.Context, tx *store.Tx, e *iam.Effect) error {
	changed, err := store.Affected(ctx, tx, `UPDATE org SET own_topics = TRUE WHERE id = $1 AND NOT own_topics`, e.Org)
	if err != nil || changed == 0 {
		return errs.While("turn own topics on", err)
	}
	e.AddDetail("own_topics", true)
	TopicsChanged(e)
	return nil
}

// TopicsChanged adds to e that its organisation has other TopicSettings, which concern every client.
func TopicsChanged(e *iam.Effect) {
	e.Types, e.Names = true, true
	e.Affected = append(e.Affected, auth.Principal{Org: e.Org})
}
