package delivery

import (
	"context"
	"errors"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// receive delivers the records of the job's Source until ctx ends.
func (w *worker) receive(ctx context.Context) {
	for ctx.Err() == nil {
		_ = w.persist(ctx, func() error { // it fails only when ctx has ended
			err := w.receiveBatch(ctx)
			if err != nil {
				w.closeSource()
			}
			if lost, ok := errors.AsType[destination.Lost](err); ok {
				w.count(Counts{DroppedUnread: uint64(lost)})
				if lost == 0 { // no count leads to an alert
					w.raise(ctx, "route.dropped", errs.Message(err)+".")
				}
			}
			return err
		})
	}
}

func (w *worker) receiveBatch(ctx context.Context) error {
	if _, err := w.begin(ctx); err != nil {
		return err
	}
	if w.source == nil {
		w.source = w.job.Source()
		if err := within(ctx, callTimeout, w.source.Open); err != nil {
			return err
		}
		w.connected()
	}
	if err := w.awaitRoom(ctx); err != nil {
		return err
	}
	if w.retry.Load() {
		return w.retryFailed(ctx, false)
	}
	records, err := w.read(ctx)
	if err != nil || len(records) == 0 {
		return err
	}
	inputs := make([]Input, len(records))
	for i, r := range records {
		inputs[i] = inputOfRecord(r)
	}
	if _, err := w.deliver(ctx, inputs); err != nil {
		return err
	}
	// Commit point: the records are kept. After a crash before it they come again, with the same IDs.
	return within(ctx, callTimeout, w.source.Commit)
}

// read waits for records. It returns none if the worker is woken first.
func (w *worker) read(ctx context.Context) ([]destination.Record, error) {
	reading, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	woken := false
	watcher.Go(func() {
		select {
		case <-w.interrupt:
			woken = true
			cancel()
		case <-reading.Done():
		}
	})
	records, err := w.source.Read(reading)
	cancel()
	watcher.Wait()
	if err != nil && woken {
		w.closeSource() // it may have fetched records that it did not return
		return nil, nil
	}
	return records, err
}

func (w *worker) closeSource() {
	if w.source != nil {
		_ = w.source.Close() // uncommitted records are read again
		w.source = nil
	}
}
