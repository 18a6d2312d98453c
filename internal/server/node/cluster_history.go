package node

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster"
)

// leadHistory serves a history group until ctx ends.
func (m *Member) leadHistory(ctx context.Context, l *cluster.Leader) error {
	withdraw := l.Offer(map[string]cluster.Handler{})
	defer withdraw()
	<-ctx.Done()
	return nil
}
