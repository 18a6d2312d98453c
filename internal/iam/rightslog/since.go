package rightslog

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// answerBuckets bounds the answer of Since.
const answerBuckets = 1 << 16

// The reasons why a node must check all its clients.
var (
	errUncertain = errors.New("the outcome of a change is unknown")
	errPosition  = errors.New("the log of changes does not have the node's position")
	errSetup     = errors.New("an earlier leader had another release or configuration")
	errEveryone  = errors.New("the changes concern too many clients")
)

type storedEntry struct {
	at       catchup.Position
	setup    string
	everyone bool
	buckets  string
}

func scanEntry(e *storedEntry, row store.Scanner) error {
	return row.Scan(&e.at.Seq, &e.at.Tag, &e.setup, &e.everyone, &e.buckets)
}

// Since implements catchup.Log.
func (l *Log) Since(ctx context.Context, c catchup.Cursor) (catchup.Set, error) {
	if l.Announced() == (catchup.Position{}) {
		return nil, errUncertain
	}
	const q = `SELECT seq, tag, setup, everyone, buckets FROM rights_change WHERE seq >= $1 ORDER BY seq`
	entries, err := store.List(store.ForAll(ctx), l.db, scanEntry, q, c.Told.Seq)
	if err != nil {
		return nil, errs.While("read changes of rights", err)
	}
	hasNewest := slices.ContainsFunc(entries, func(e storedEntry) bool { return e.at == c.Newest })
	if !hasNewest || entries[0].at != c.Told {
		return nil, errPosition
	}
	if slices.ContainsFunc(entries, func(e storedEntry) bool { return e.setup != l.setup }) {
		return nil, errSetup
	}
	changed := catchup.Set{}
	for i, e := range entries[1:] {
		if e.at.Seq != entries[i].at.Seq+1 {
			return nil, errPosition
		}
		var buckets []catchup.Bucket
		if err := json.Unmarshal([]byte(e.buckets), &buckets); err != nil {
			return nil, errs.While("decode a change of rights", err)
		}
		for _, b := range buckets {
			changed[b] = true
		}
		if e.everyone || len(changed) > answerBuckets {
			return nil, errEveryone
		}
	}
	return changed, nil
}
