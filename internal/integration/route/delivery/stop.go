package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
)

// This file keeps messages with QoS 0 when a worker stops.

const (
	writeGrace = time.Second     // for a write that is under way; a cluster has no control meanwhile
	saveTime   = 3 * time.Second // for the database
)

// StopAfter makes Run continue after the end of its context, until done is closed. Call it before Run.
func (r *Runner) StopAfter(done <-chan struct{}) { r.stopAfter = done }

// prolong returns a context that ends when Run is to stop.
func (r *Runner) prolong(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.stopAfter == nil {
		return context.WithCancel(ctx)
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		<-r.stopAfter
		cancel()
	})
	return longer, cancel
}

// withGrace returns the context of a write. It ends writeGrace after ctx, or at once if the worker is aborted.
func (w *worker) withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	unwatchAbort := context.AfterFunc(w.writes, cancel)
	unwatch := context.AfterFunc(ctx, func() {
		sleep.For(longer, writeGrace)
		cancel()
	})
	return longer, func() {
		unwatch()
		unwatchAbort()
		cancel()
	}
}

// release ends a finished worker for good, and leaves its messages in the backlog.
func (w *worker) release(ctx context.Context) {
	w.consumer.Release(ctx, func(lost int) bool {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTime)
		defer cancel()
		w.count(Counts{DroppedQoS0: uint64(lost)})
		counts := w.currentCounts()
		w.reportLosses(ctx)
		if err := w.saveCounts(ctx); err != nil {
			w.log.Warn("cannot save the counts of a route", "org", string(w.key.Org), "route", w.key.ID, "err", err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.told.DroppedQoS0 >= counts.DroppedQoS0
	})
}

// setAsideDoubtful deals with a transaction whose outcome is unknown, and returns how many inputs of left were in it.
// Its messages with QoS 0 have no offset by which a duplicate could be recognised. So they go to the list of failed
// messages with the write's number: loadListed deletes them if that write was committed, and otherwise they are retried.
func (w *worker) setAsideDoubtful(ctx context.Context, left []Input) int {
	b := w.doubt
	if b == nil || !w.job.Kind.Transactional || b.judgement.aborts || &b.inputs[0] != &left[0] {
		return 0
	}
	// Those that have failed are not part of the commit, and the write may have ended before it listed them.
	failed := slices.Clone(b.rejected)
	for _, r := range b.judgement.failed {
		failed = append(failed, rejection{Input: *b.inputOf(r.Index), Reason: r.Reason})
	}
	failed = slices.DeleteFunc(failed, func(r rejection) bool { return !r.Input.buffered })
	var doubtful []rejection
	for i := range b.messages {
		if in := b.inputOf(i); in.buffered {
			aside := *in
			aside.SetAside = true
			doubtful = append(doubtful, rejection{Input: aside, Reason: "the route stopped during its write; it is sent again unless it has arrived"})
		}
	}
	if len(doubtful)+len(failed) == 0 {
		return len(b.inputs)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTime)
	defer cancel()
	if _, err := keepFailures.Call(ctx, w.control, newFailures{Failed: failed, Doubtful: doubtful, Number: b.upto.Retried}); err != nil {
		w.count(Counts{DroppedQoS0: uint64(len(doubtful))})
	}
	return len(b.inputs)
}

func (w *worker) reportGap(ctx context.Context, gap consumer.Gap) error {
	w.mu.Lock()
	subject := "route " + w.job.Name + " (" + gap.Name() + ")"
	w.mu.Unlock()
	summary := "Messages with QoS 0 " + gap.String() + " may be missing, because a server failed or was cut off."
	_, err := raiseAlert.Call(ctx, w.control, alert.Alert{Rule: "route.gap", Subject: subject, Summary: summary})
	return err
}
