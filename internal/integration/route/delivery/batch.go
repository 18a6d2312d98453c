package delivery

import (
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// A batch is the result of passing some inputs through a Stage.
type batch struct {
	inputs    []Input // those that it covers
	messages  []destination.Message
	origins   []int // of each message, in inputs
	size      int
	rejected  []rejection // by the Stage
	listed    []string    // the IDs of the inputs that the list of failed messages has already
	counts    Counts
	rejection string // the last reason
	upto      destination.Position

	confirming bool      // it repeats a write, to confirm the rejections
	holdsBack  bool      // see worker.holdsBack
	judgement  judgement // about the messages that the destination has rejected
}

// covered reports whether the destination has committed a message already. One that was
// never read before is new, even if damage to the message store has set its offset back.
func (w *worker) covered(in *Input) bool {
	if in.stored != nil {
		return *in.stored
	}
	return in.queued && in.seen && w.committed.Epoch == w.epoch && in.Offset <= w.committed.Offset
}

// build passes inputs through stage until the batch is full. It fails if one of them has to wait.
func (w *worker) build(stage Stage, inputs []Input) (*batch, error) {
	room := min(len(inputs), w.batchLimit())
	b := &batch{
		messages: make([]destination.Message, 0, room),
		origins:  make([]int, 0, room),
		upto:     destination.Position{Epoch: w.epoch, Offset: w.offset, Retried: 1 + rand.Uint64N(math.MaxInt64-1)},
	}
	skipped := w.toSkip()
	w.job.staging.Lock()
	defer w.job.staging.Unlock()
	for i := range inputs {
		in := &inputs[i]
		// Skipped messages are committed alone, because the next one may fail too.
		if w.isFull(b) || i > 0 && skipped[inputs[i-1].ID] && !skipped[in.ID] {
			break
		}
		b.inputs = inputs[:i+1]
		if w.covered(in) {
			continue
		}
		if in.queued {
			b.upto.Offset = in.Offset
		}
		if in.retried || w.listed[in.ID] {
			b.listed = append(b.listed, in.ID)
		}
		if skipped[in.ID] {
			b.add(i, Outcome{Verdict: Reject, Reason: "it held up the route, and was skipped"})
			continue
		}
		outcome := stage(in)
		if outcome.Verdict == Wait {
			return nil, errs.E(errs.Unavailable, "%s", outcome.Reason)
		}
		outcome.Message.Partition = w.partition
		b.add(i, outcome)
	}
	return b, nil
}

func (b *batch) add(input int, o Outcome) {
	switch o.Verdict {
	case Deliver:
		b.messages = append(b.messages, o.Message)
		b.origins = append(b.origins, input)
		b.size += len(o.Message.Payload) + len(o.Message.Readings)*readingSize
		for _, value := range o.Message.Row {
			b.size += len(value)
		}
		b.counts.Delivered++
		b.counts.LostValues += uint64(o.LostValues)
		if o.ReplacedTime {
			b.counts.ReplacedTimes++
		}
	case Wait: // build has given up
	case Filter:
		b.counts.Filtered++
	case Expire:
		b.counts.Expired++
	case Reject:
		b.rejected = append(b.rejected, rejection{Input: b.inputs[input], Reason: o.Reason})
		b.counts.Rejected++
		b.rejection = o.Reason
	}
}

// isFull reports whether a batch may take no more messages.
func (w *worker) isFull(b *batch) bool {
	if w.refusals > 0 && len(b.messages) < minNeighbours {
		return false
	}
	if w.refusedFull && w.refusals%fullEvery != 0 && len(b.messages) >= probeSize {
		return true
	}
	return b.size >= w.job.Kind.BatchBytes || len(b.messages) >= w.batchLimit()
}

// batchLimit returns the most messages that the next batch may have.
func (w *worker) batchLimit() int {
	if w.shrunk > 0 {
		return w.shrunk
	}
	return w.job.Kind.BatchMessages
}

// steadyBatches is how many batches must pass before one that the destination's own limit has shrunk grows again.
const steadyBatches = 10

// resize adapts the batch size to a destination that cannot take a full batch, which would otherwise fail for ever. Batches shrink to
// a quarter after a write that timed out or hit a limit, and double after a full batch that took under a quarter of its time limit.
func (w *worker) resize(messages int, took, limit time.Duration, err error) {
	delay, delayed := errors.AsType[*destination.Delay](err)
	switch {
	case delayed && delay.Smaller:
		w.shrunk = max(messages/4, 1)
		w.growAfter = steadyBatches
	case err != nil && took >= limit && w.job.Kind.Shrinks:
		w.shrunk = max(messages/4, 1)
	case err != nil || took >= limit/4 || messages < w.shrunk:
	case w.growAfter > 0:
		w.growAfter--
	default:
		w.shrunk = min(2*w.shrunk, w.job.Kind.BatchMessages)
	}
}

// inputOf returns the input from which a message was made.
func (b *batch) inputOf(message int) *Input { return &b.inputs[b.origins[message]] }

// isEmpty reports whether a batch needs no write.
func (b *batch) isEmpty() bool { return len(b.messages)+len(b.rejected)+len(b.listed) == 0 }
