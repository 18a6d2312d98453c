package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// This file distinguishes a bad message from a bad destination. A rejected message is at fault if the
// destination accepts a later one. Until it does, the message stays at the head of the backlog, and
// each attempt includes the messages that have arrived since.

const (
	// maxBelieved is how many messages in a row may fail with no evidence but the destination's answer, so that
	// one bad message on a quiet route does not look like an outage.
	maxBelieved = 3
	// minNeighbours is how many messages a batch has at least after a refusal, whatever their size.
	minNeighbours = 4
	// Once a whole batch is refused, new messages change nothing. To spare the destination, only one
	// attempt in fullEvery then has more than probeSize messages.
	fullEvery = 10
	probeSize = 16
	// holdBackFor is for how many refusals the end of an earlier layout's backlog may keep newer messages waiting.
	holdBackFor = 3
	// freshFor is how long data read at a connection's start, such as a table's columns, is fresh enough to fail a message.
	freshFor = 10 * time.Second
)

var errRefusesAll = errs.E(errs.Unavailable, "the destination refuses every message")

// A judgement holds the consequences of the rejections of one write.
type judgement struct {
	failed   []destination.Rejection // these go to the list of failed messages
	believed []string                // the IDs of those after which the destination took none

	decided   int    // how many of the batch's inputs are delivered or failed
	undecided bool   // the others must wait for evidence
	reason    string // for the rejection of the first of them

	aborts bool // the transaction must not commit, and the decided inputs are written again
}

// judge decides about the rejections of a batch, which must be in ascending order.
func (w *worker) judge(b *batch, all []destination.Rejection) judgement {
	j := judgement{failed: all, decided: len(b.inputs)}
	if b.inputs[0].retried || b.inputs[0].resent { // they are not in the backlog, so they can wait only in the list
		return j
	}
	unproven := unprovenOf(all, len(b.messages))
	switch {
	case len(unproven) == 0:
	case b.holdsBack || w.believes(unproven, len(all) < len(b.messages)):
		for _, r := range unproven {
			j.believed = append(j.believed, b.inputOf(r.Index).ID)
		}
	default:
		first := unproven[0]
		j.failed = all[:slices.Index(all, first)]
		j.decided = b.origins[first.Index]
		j.undecided = true
		j.reason = first.Reason
	}
	// The destination may have recovered in the middle of the write, or changed since it was opened.
	doubtful := w.refusals > 0 || hasLongRun(j.failed) || slices.ContainsFunc(j.failed, isUnknown) || time.Since(w.opened) > freshFor
	j.aborts = w.job.Kind.Transactional && (j.undecided || doubtful && !b.confirming)
	return j
}

func isUnknown(r destination.Rejection) bool { return r.Blame == destination.Unknown }

// hasLongRun reports whether so many messages in a row were rejected that it may have been a short outage.
func hasLongRun(all []destination.Rejection) bool {
	for i := maxBelieved; i < len(all); i++ {
		if all[i].Blame != destination.Certain && all[i].Index-all[i-maxBelieved].Index == maxBelieved {
			return true
		}
	}
	return false
}

// unprovenOf returns the rejections that are not certain, and after which no message of the batch was taken.
func unprovenOf(all []destination.Rejection, messages int) []destination.Rejection {
	start := len(all)
	for last := messages - 1; start > 0 && all[start-1].Index == last; last-- {
		start--
	}
	return slices.DeleteFunc(slices.Clone(all[start:]), func(r destination.Rejection) bool { return r.Blame == destination.Certain })
}

// believes reports whether rejections at the end of a batch are few enough to fail without evidence.
func (w *worker) believes(unproven []destination.Rejection, tookOthers bool) bool {
	if slices.ContainsFunc(unproven, isUnknown) {
		return false
	}
	if tookOthers {
		return len(unproven) <= maxBelieved
	}
	return w.refusals == 0 && len(w.believed)+len(unproven) <= maxBelieved
}

// holdsBack reports whether a batch is the refused end of a backlog from before a change of layout, and later messages
// wait for it. They cannot be tried first, so no evidence will come. After an error, the next attempt asks again.
func (w *worker) holdsBack(ctx context.Context, b *batch) bool {
	if w.refusals < holdBackFor || len(b.messages) == 0 || w.windowFull || w.isFull(b) {
		return false
	}
	last := b.inputOf(len(b.messages) - 1)
	if !last.queued {
		return false
	}
	holds, err := partition.HoldsBack(ctx, w.view, w.job.session(w.key), engine.Offset(last.Offset))
	return holds && err == nil
}

// learn ends a series of refusals after a committed batch. It gives one more try to the failed
// messages that may not have been at fault.
func (w *worker) learn(ctx context.Context, b *batch) {
	if b.inputs[0].retried {
		for i := range b.inputs {
			delete(w.secondTry, b.inputs[i].ID)
		}
		return
	}
	var again []string
	if b.counts.Delivered > 0 {
		if w.refusals > 0 {
			again = w.believed
		}
		w.believed = nil
	}
	w.believed = append(w.believed, b.judgement.believed...)
	outage := w.refusals > 0 || hasLongRun(b.judgement.failed)
	for _, r := range b.judgement.failed {
		// With transactions, a second write has confirmed them already.
		if !w.job.Kind.Transactional && (isUnknown(r) || outage) {
			again = append(again, b.inputOf(r.Index).ID)
		}
	}
	w.refusals = 0
	w.tryOnceMore(ctx, again)
}

func (w *worker) tryOnceMore(ctx context.Context, ids []string) {
	if len(ids) == 0 {
		return
	}
	if _, err := markForRetry.Call(ctx, w.control, ids); err != nil {
		return // they stay in the list, for their owner to retry
	}
	w.secondTry = map[string]bool{}
	for _, id := range ids {
		w.secondTry[id] = true
	}
	w.retry.Store(true)
}

// awaitEvidence pauses after the destination has refused everything. While only a few messages
// wait, it returns as soon as another has arrived, which may show that those are at fault.
func (w *worker) awaitEvidence(ctx context.Context) {
	const few = 10
	for left := min(firstPause<<min(w.refusals-1, 10), lastPause); left > 0; left -= firstPause {
		if !w.pause(ctx, firstPause) {
			return
		}
		if w.refused >= few || w.windowFull {
			continue
		}
		if lag, err := w.lagIn(ctx, w.view); err == nil && lag.Messages > int64(w.refused) {
			return
		}
	}
}
