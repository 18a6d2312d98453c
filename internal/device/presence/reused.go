package presence

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// reusedIDs returns, for each organisation, the ids that have passed to another device while a batch waited.
func reusedIDs(ctx context.Context, tx *store.Tx, batch []key, pending map[key]*news) (map[auth.OrgID]map[string]int64, error) {
	oldest := map[auth.OrgID]int64{}
	for _, k := range batch {
		n := pending[k]
		if at, seen := oldest[k.org]; !seen || n.noted < at {
			oldest[k.org] = n.noted
		}
	}
	all := map[auth.OrgID]map[string]int64{}
	for org, at := range oldest {
		reused, err := records.ReusedAfter(ctx, tx, org, at)
		if err != nil {
			return nil, err
		}
		all[org] = reused
	}
	return all, nil
}

// writeSince is like write, but leaves out the connections of a deleted device that had the same id until the time reused.
func writeSince(ctx context.Context, tx *store.Tx, k key, n *news, reused int64) error {
	if reused <= n.noted {
		return write(ctx, tx, k, n)
	}
	if n.connected/1000 < reused {
		return writeGone(ctx, tx, k, n)
	}
	own := *n
	own.log = ""
	if own.disconnected/1000 < reused {
		own.disconnected = 0
	}
	since := time.UnixMilli(reused).UTC().Format(timeFormat)
	for entry := range strings.Lines(n.log) {
		if entry >= since { // an entry begins with its time
			own.log += entry
		}
	}
	return write(ctx, tx, k, &own)
}
