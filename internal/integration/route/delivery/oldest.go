package delivery

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Oldest returns a lower bound for the arrival times of a job's waiting messages, if one is known.
func (r *Runner) Oldest(ctx context.Context, key Key) (oldest time.Time, known bool) {
	g := r.group(key)
	if g == nil {
		return time.Time{}, false
	}
	now := time.Now()
	status, err := r.statusOf(ctx, g)
	if err != nil {
		return time.Time{}, false
	}
	if status.Lag == 0 {
		return now, true
	}
	// Only the age of the queue is known. While the job delivers, the messages in memory are no older than a few batches.
	inspector, ok := r.cfg.Engine.(engine.Inspector)
	if !ok || status.State != Running {
		return time.Time{}, false
	}
	job, _ := g.current()
	info, err := inspector.Inspect(ctx, job.session(key))
	if err != nil {
		return time.Time{}, false
	}
	const margin = time.Hour
	if info.Queue.Messages == 0 {
		return now.Add(-margin), true
	}
	return info.Oldest.Add(-margin), !info.Oldest.IsZero()
}
