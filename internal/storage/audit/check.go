package audit

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Check is what the server found when it verified its own record.
type Check struct {
	At      time.Time
	Records int64 // that were appended so far, of everybody
	Err     error // nil: all of it is as it was written; ErrTampered: it is not
}

// Check verifies the whole record, also against how it was when Check last found
// nothing wrong, so that it notices a missing end, too. Checked returns what it found.
func (l *Log) Check(ctx context.Context) Check {
	l.checking.Lock()
	defer l.checking.Unlock()
	tree, err := store.Read(store.ForAll(ctx), l.db, func(tx *store.Tx) (tlog.Tree, error) {
		return readTree(ctx, tx)
	})
	var now string
	if err == nil {
		now, err = l.sign(formatTree(l.signer.Name(), tree))
	}
	if err == nil {
		err = l.Verify(ctx, append([]string{now}, l.good...)...)
	}
	if err != nil {
		err = fmt.Errorf("check audit record: %w", err)
	}
	c := Check{At: time.Now(), Records: tree.N, Err: err}
	if err == nil {
		l.good = []string{now}
	}
	if ctx.Err() == nil {
		l.checked.Store(&c)
	}
	return c
}

// Checked returns what the latest Check found, or nil before the first.
func (l *Log) Checked() *Check { return l.checked.Load() }
