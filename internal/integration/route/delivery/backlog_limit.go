package delivery

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// This file enforces one shared limit on the queues of all partitions. Each may use all of it, because traffic may be uneven, and
// a backlog stays where it is when the layout changes. Once they exceed it together, the longest are capped.

// A size is that of a backlog, or its limit.
type size struct{ Messages, Bytes int64 }

func (j *Job) limit() size { return size{int64(j.Queue), j.QueueBytes} }

// measureQueue returns the size of a job's queue in e, which may be a view of one partition.
func measureQueue(ctx context.Context, e Engine, key Key, job *Job) (queued size, dropped int64, err error) {
	id := job.session(key)
	if job.Connector { // they share one owner
		err := e.EachQueue(ctx, key.Org, func(q engine.Queue) {
			if q.Session == id {
				queued, dropped = size{q.Messages, q.Bytes}, q.Dropped
			}
		})
		return queued, dropped, err
	}
	stats, err := e.Stats(ctx, id.Owner)
	return size{stats.Queued, stats.QueuedBytes}, stats.Dropped, err
}

// lagIn returns the size of the messages that wait in e and in the worker's memory.
func (w *worker) lagIn(ctx context.Context, e Engine) (size, error) {
	buffered, bufferedBytes := w.consumer.Buffered()
	queued, _, err := measureQueue(ctx, e, w.key, w.job)
	return size{queued.Messages + int64(buffered), queued.Bytes + int64(bufferedBytes)}, err
}

// nextLimit returns the limit for the queue in each partition. The limit stays unchanged while any queue cannot be measured.
func (r *Runner) nextLimit(ctx context.Context, g *group) size {
	if len(g.parts) == 1 || g.job.Queue == 0 {
		return g.job.limit()
	}
	var messages, bytes []int64
	for p := range g.parts {
		queued, _, err := measureQueue(ctx, partition.View(r.cfg.Engine, g.placement.layout, p), g.key, g.job)
		if err != nil {
			return g.limit
		}
		messages = append(messages, queued.Messages)
		bytes = append(bytes, queued.Bytes)
	}
	whole := g.job.limit()
	return size{fairCap(messages, whole.Messages, g.limit.Messages), fairCap(bytes, whole.Bytes, g.limit.Bytes)}
}

// fairCap returns the lowest cap with which queues of these lengths still fill limit (max-min fairness).
// A new cap restarts the workers, so the present one stays while their sum is within 5% of the limit.
func fairCap(lengths []int64, limit, present int64) int64 {
	sumUnder := func(most int64) (sum int64) {
		for _, n := range lengths {
			sum += min(n, most)
		}
		return sum
	}
	over := sumUnder(present) - limit
	if max(over, -over) <= limit/20 {
		return present
	}
	low, high := int64(1), limit
	for low < high {
		middle := low + (high-low)/2
		if sumUnder(middle) >= limit {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return low
}

// warnOfBacklog raises the alerts that the engine raises for a single queue.
func (r *Runner) warnOfBacklog(ctx context.Context, g *group, job *Job) {
	if job.Queue == 0 {
		return
	}
	queued, _, err := measureQueue(ctx, r.cfg.Engine, g.key, job)
	if err != nil {
		return
	}
	percent := engine.Queue{Messages: queued.Messages, MaxMessages: int64(job.Queue), Bytes: queued.Bytes, MaxBytes: job.QueueBytes}.Percent()
	a := alert.Alert{Org: g.key.Org, Subject: "route " + job.Name}
	a.Summary = fmt.Sprintf("Its backlog is %d%% full (%d messages). At 100%% its oldest messages are dropped.", min(percent, 100), queued.Messages)
	switch before := g.percent.Load(); {
	case percent >= 90 && before < 90:
		a.Rule = "route.full"
	case percent >= 50 && before < 50:
		a.Rule = "route.backlog"
	}
	if a.Rule == "" || r.cfg.Raise(ctx, a) == nil {
		g.percent.Store(percent)
	}
}
