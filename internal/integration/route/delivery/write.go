package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const (
	firstPause = time.Second
	lastPause  = time.Minute

	// A destination has callTimeout for each call. A write also gets the time that its size needs at slowestRate.
	callTimeout = 30 * time.Second
	slowestRate = 100 << 10 // bytes a second

	readingSize = 100 // the bytes that a reading adds to the size of a batch
)

// persist calls try until it succeeds, with a backoff. It fails only with errRefusesAll, or when ctx has ended.
func (w *worker) persist(ctx context.Context, try func() error) error {
	backoff := sleep.Backoff{Min: firstPause, Max: lastPause}
	for {
		err := try()
		if err == nil {
			w.succeeded()
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		w.disconnect()
		w.failed(err)
		if errors.Is(err, errRefusesAll) {
			return err
		}
		var atLeast time.Duration
		if delay, ok := errors.AsType[*destination.Delay](err); ok {
			atLeast = delay.After
			if delay.Progress {
				backoff.Reset()
			}
		}
		w.pause(ctx, max(backoff.Next(), atLeast))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// pause reports whether the time has passed without the worker being woken or stopped.
func (w *worker) pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-w.interrupt:
	case <-ctx.Done():
	}
	return false
}

// deliver returns once each input is delivered, left out, or in the list of failed messages.
// If ctx ends before that, or the destination refuses everything, it returns the inputs that are left.
// It may also leave some of a backlog without an error, so that the others are acknowledged.
func (w *worker) deliver(ctx context.Context, inputs []Input) (left []Input, err error) {
	left = inputs
	failed := false
	// Without a position, finished messages would be sent again after a restart, unless they are acknowledged to the backlog.
	yields := func() bool {
		return failed && len(left) < len(inputs) && !w.job.Kind.Transactional && (left[0].queued || left[0].buffered)
	}
	for len(left) > 0 && !yields() {
		err := w.persist(ctx, func() error {
			if yields() {
				return nil
			}
			n, err := w.attempt(ctx, left)
			left = left[n:]
			failed = err != nil
			return err
		})
		if err != nil {
			return left, err
		}
	}
	return left, nil
}

// attempt writes one batch from the beginning of inputs, and returns how many it has dealt with.
func (w *worker) attempt(ctx context.Context, inputs []Input) (int, error) {
	for confirming := false; ; confirming = true {
		if w.dest == nil { // an earlier write, or a worker on another node, may have committed them since they were read
			for i := range inputs {
				inputs[i].seen = true
				inputs[i].stored = nil
			}
		}
		stage, err := w.begin(ctx)
		if err != nil {
			return 0, err
		}
		b := w.doubt
		w.doubt = nil
		if b != nil && b.upto == w.committed {
			w.written(ctx, b) // only the answer was lost
			return len(b.inputs), nil
		}
		if err := w.verify(ctx, inputs); err != nil {
			return 0, err
		}
		if b, err = w.build(stage, inputs); err != nil {
			return 0, err
		}
		b.confirming = confirming
		b.holdsBack = w.holdsBack(ctx, b)
		err = w.write(ctx, b)
		j := b.judgement
		switch {
		case err != nil && !j.aborts:
			return w.settleFailed(ctx, b, err)
		case j.undecided && j.decided == 0:
			w.setStuck(b, 0)
			w.refusedFull = w.isFull(b)
			return 0, &destination.Delay{Err: errRefusesAll, Detail: j.reason}
		case j.aborts:
			w.disconnect()
			inputs = inputs[:j.decided]
			continue
		case j.undecided: // without a transaction, those before the undecided ones are delivered
			if b, err = w.build(stage, inputs[:j.decided]); err != nil {
				return 0, err
			}
			b.judgement = j
		}
		w.written(ctx, b)
		return len(b.inputs), nil
	}
}

// settleFailed deals with the messages that the destination had answered before a write failed, and
// notes which message blocks the job. Its results are those of attempt.
func (w *worker) settleFailed(ctx context.Context, b *batch, failure error) (n int, err error) {
	delay, ok := errors.AsType[*destination.Delay](failure)
	if !ok {
		delay = &destination.Delay{}
	}
	if delay.Answered && delay.At > 0 {
		n, err = w.attempt(ctx, b.inputs[:b.origins[delay.At]])
		if err != nil && !errors.Is(err, errRefusesAll) {
			return n, err
		}
	}
	w.setStuck(b, delay.At)
	return n, failure
}

// written notes a committed batch.
func (w *worker) written(ctx context.Context, b *batch) {
	w.offset = b.upto.Offset
	for _, r := range b.judgement.failed {
		b.counts.Delivered--
		b.rejection = r.Reason
		if !w.secondTry[b.inputOf(r.Index).ID] {
			b.counts.Rejected++
		}
	}
	w.trustPosition(b)
	w.remember(b)
	w.learn(ctx, b)
	w.count(b.counts)
	w.noteProgress(b)
}

// begin checks the job's rights, and opens its destination unless it is open. It first resends the messages that the destination has lost.
func (w *worker) begin(ctx context.Context) (Stage, error) {
	w.job.staging.Lock()
	started := time.Now()
	stage, err := w.job.Prepare(ctx)
	w.job.staging.Unlock()
	w.permitted = time.Now()
	w.prepared = w.permitted.Sub(started)
	if errs.CodeOf(err) == errs.Denied {
		return nil, denial{err}
	}
	if err != nil {
		return nil, err
	}
	if w.dest != nil && w.commits.resending() {
		if err := w.resend(ctx, stage); err != nil {
			return nil, err
		}
		return w.begin(ctx)
	}
	if w.dest != nil {
		return stage, nil
	}
	if err := w.connect(ctx); err != nil {
		return nil, err
	}
	return w.begin(ctx) // connecting may have taken long
}

func (w *worker) connect(ctx context.Context) error {
	if w.isSuperseded() { // opening it again would fence the other server
		return errSuperseded
	}
	w.dest = w.reopened
	if w.dest == nil {
		w.dest = w.job.Connect(w.partition)
	}
	accepted := w.acceptance()
	if err := w.open(ctx, accepted); err != nil {
		return err
	}
	if w.isSuperseded() {
		return errSuperseded
	}
	w.opened = time.Now()
	if err := w.checkPosition(ctx, accepted); err != nil {
		return err
	}
	w.spend(accepted)
	w.offset = 0
	if w.committed.Epoch == w.epoch {
		w.offset = w.committed.Offset
	}
	return w.loadListed(ctx)
}

// open opens the destination. A table must still have the parts that the job has used.
func (w *worker) open(ctx context.Context, accepted *Acceptance) (err error) {
	var expected destination.Expectation
	table, isTable := w.dest.(destination.Table)
	if isTable {
		expected, err = w.expectation(ctx, accepted)
		if err != nil {
			return err
		}
		table.Expect(expected)
	}
	err = within(ctx, callTimeout, func(ctx context.Context) (err error) {
		w.committed, err = w.dest.Open(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if isTable {
		w.noteUsage(ctx, expected.Usage, table.Usage())
	}
	return nil
}

func (w *worker) disconnect() {
	if w.dest != nil {
		_ = w.dest.Close() // all unconfirmed messages are written again
		w.dest = nil
	}
}

// write delivers a batch, and keeps the list of failed messages in step with it.
//
// A message that is listed already gets the number of this write first, and its row is deleted after the commit.
// If a crash comes between, the number in the destination's position tells loadListed to delete it.
// A new rejection is stored before the commit, so a position never covers a message that is nowhere.
func (w *worker) write(ctx context.Context, b *batch) error {
	if b.isEmpty() {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := w.withGrace(ctx)
	defer cancel()
	w.doubt = b
	w.attempted = b.upto.Retried
	if err := w.tagListed(ctx, b.listed, b.upto.Retried); err != nil {
		return err
	}
	if err := w.keepRejected(ctx, b.rejected); err != nil {
		return err
	}
	reject := func(_ context.Context, refused []destination.Rejection) error {
		b.judgement = w.judge(b, refused)
		if b.judgement.aborts {
			return errRefusesAll
		}
		var all []rejection
		for _, r := range b.judgement.failed {
			all = append(all, rejection{Input: *b.inputOf(r.Index), Reason: r.Reason})
		}
		return w.keepRejected(ctx, all)
	}
	limit := callTimeout + time.Duration(b.size/slowestRate)*time.Second
	started := time.Now()
	err := within(ctx, limit, func(ctx context.Context) error {
		return w.dest.Write(ctx, destination.Batch{
			Messages: b.messages, Upto: b.upto, Refusals: w.refusals, Reject: reject, Paced: b.inputs[0].queued && !w.windowFull,
			Count: b.counts.setTally,
		})
	})
	if b.judgement.aborts {
		w.resize(len(b.messages), time.Since(started), limit, nil)
		return err
	}
	w.resize(len(b.messages), time.Since(started), limit, err)
	if err != nil {
		return err
	}
	if len(b.listed) > 0 {
		if err := w.deleteTagged(ctx, b.upto.Retried); err != nil {
			return err
		}
	}
	w.doubt = nil
	return nil
}

// within calls another system, and gives it a limited time to answer.
func within(ctx context.Context, limit time.Duration, call func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := call(limited)
	if err == nil || limited.Err() == nil {
		return err
	}
	if reason := errs.Message(err); reason != "" { // it may have refused for all that time
		return errs.Wrap(errs.Unavailable, err, reason+" (gave up after "+limit.String()+")")
	}
	return errs.Wrap(errs.Unavailable, err, "there was no answer within "+limit.String())
}
