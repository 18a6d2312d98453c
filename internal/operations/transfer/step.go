package transfer

import (
	"context"
	"sync"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

const (
	workers = 8 // so that the server commits several lines at once

	// An interruption loses the new secrets in the requests that are in flight. So batches are used only for a part
	// with more than manyLines lines, and only a few are sent at a time.
	manyLines     = 1000
	batchWorkers  = 2
	linesPerBatch = 250
	bytesPerBatch = 56 << 10 // fits an ordinary request
)

// A stepRun sends the lines of one step: one by one or in batches, and several at a time if the step allows it.
type stepRun struct {
	im      *importer
	step    resource.Step
	ctx     context.Context // its cause is the first error
	stop    context.CancelCauseFunc
	running sync.WaitGroup
	slots   chan struct{}

	batch []object
	size  int // of batch, in bytes
}

func (im *importer) startStep(ctx context.Context, s resource.Step) *stepRun {
	atOnce := batchWorkers
	if s.Batch == nil || im.archive.lines(s.Part) <= manyLines {
		s.Batch, atOnce = nil, workers
	}
	ctx, stop := context.WithCancelCause(ctx)
	return &stepRun{im: im, step: s, ctx: ctx, stop: stop, slots: make(chan struct{}, atOnce)}
}

func (r *stepRun) add(line object) error {
	if r.step.Batch == nil {
		r.send(func() error { return r.im.Apply(r.ctx, r.step, line) })
		return context.Cause(r.ctx)
	}
	size := 0
	for field, value := range line {
		size += len(field) + len(value) + len(`"":,`)
	}
	if len(r.batch) == linesPerBatch || r.size+size > bytesPerBatch {
		r.flush()
	}
	r.batch = append(r.batch, line)
	r.size += size
	return context.Cause(r.ctx)
}

func (r *stepRun) flush() {
	lines := r.batch
	r.batch, r.size = nil, 0
	if len(lines) > 0 {
		r.send(func() error { return r.applyBatch(lines) })
	}
}

func (r *stepRun) send(request func() error) {
	r.slots <- struct{}{}
	r.running.Go(func() {
		defer func() { <-r.slots }()
		if err := request(); err != nil {
			r.stop(err)
		}
	})
	if !r.step.Parallel {
		r.running.Wait()
	}
}

func (r *stepRun) applyBatch(lines []object) error {
	rest, err := r.step.Batch(r.ctx, r.im, lines)
	if isRefusal(err) {
		rest = lines
	} else if err != nil {
		return err
	}
	if done := len(lines) - len(rest); done > 0 && r.step.Label != resource.Uncounted {
		r.im.count(r.step.What(), done)
	}
	for _, line := range rest {
		if err := r.im.Apply(r.ctx, r.step, line); err != nil {
			return err
		}
	}
	return nil
}

// finish sends the last batch, unless reading the lines has failed, and waits for all answers.
func (r *stepRun) finish(failed error) error {
	defer r.stop(nil)
	if failed == nil {
		r.flush()
	}
	r.running.Wait()
	if failed != nil {
		return failed
	}
	return context.Cause(r.ctx)
}
