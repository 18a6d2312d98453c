package delivery

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var errListFull = errs.E(errs.Exhausted, "its list of failed messages is full; make room with keepmq route retry or keepmq route discard")

// awaitRoom returns when the list of failed messages is within its limits. New messages wait in the backlog
// meanwhile. Only when the backlog is about to drop them are the oldest failed messages dropped instead.
func (w *worker) awaitRoom(ctx context.Context) error {
	for w.listFull && ctx.Err() == nil {
		if err := w.retryAll(ctx); err != nil {
			return err
		}
		if err := w.trimIfPressed(ctx); err != nil {
			return err
		}
		full, err := measureList.Call(ctx, w.control, none{})
		if err != nil {
			return err
		}
		w.listFull = full
		if !w.listFull {
			w.succeeded()
			break
		}
		w.failed(errListFull)
		w.pause(ctx, 2*time.Second)
	}
	return ctx.Err()
}

// trimIfPressed brings the list within its limits if the backlog is 95% full, which is after the last warning about the backlog.
func (w *worker) trimIfPressed(ctx context.Context) error {
	if w.job.Source != nil || w.job.Queue == 0 {
		return nil
	}
	lag, err := w.lagIn(ctx, w.engine)
	if err != nil {
		return err
	}
	if lag.Messages < int64(w.job.Queue-w.job.Queue/20) && lag.Bytes < w.job.QueueBytes-w.job.QueueBytes/20 {
		return nil
	}
	dropped, err := trimList.Call(ctx, w.control, w.record(w.currentCounts()))
	if err != nil {
		return err
	}
	w.count(Counts{DroppedFailed: uint64(dropped)})
	return nil
}

// trimFailures brings a list within its limits, and returns how many messages that has dropped.
func trimFailures(ctx context.Context, tx *store.Tx, key Key) (int64, error) {
	const q = `DELETE FROM route_failure WHERE org = $1 AND route = $2 AND seq <= (
		SELECT MAX(seq) FROM (
			SELECT seq, ROW_NUMBER() OVER newest AS place, SUM(size) OVER newest AS total
			FROM route_failure WHERE org = $1 AND route = $2 WINDOW newest AS (ORDER BY seq DESC)
		) AS ranked WHERE place > $3 OR total > $4)`
	n, err := store.Affected(ctx, tx, q, key.Org, key.ID, MaxFailed, maxFailedBytes)
	return n, errs.While("trim failed messages", err)
}
