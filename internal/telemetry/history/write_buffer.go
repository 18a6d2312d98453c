package history

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
)

const (
	// bufferFor is how long readings wait in a writeBuffer.
	bufferFor = 5 * time.Second
	// An intake may commit directBurst batches without buffering, and one more in each directEvery.
	// So a user who is testing a device gets its units and notices at once.
	directBurst = 20
	directEvery = time.Minute
)

// A writeBuffer lets the batches of a steady fleet share one commit of the history. Alarms and dashboards
// learn of each batch at once, as if it were stored. Three rules make that safe:
//
//   - A buffered event stays in its queue, where it is durable, until its readings are committed.
//     After a crash or a failed commit it is read again. One with QoS 0 is lost then, and the owner is told.
//   - The buffer is flushed before any later batch is stored, so the stored position skips nothing.
//   - It is also flushed before the organisation's history is read or deleted: see flushingStore.
//
// For example, events 7 and 8 are buffered, a query flushes them, and 9 is buffered. After a power cut
// the queue has all three and the position is 8, so only 9 is recorded again.
type writeBuffer struct {
	host batchStore
	org  auth.OrgID
	wake func() // the intake

	// Used by the intake.
	direct *rate.Limiter
	due    time.Time   // when the buffer is to be closed; zero: it is not open
	timer  *time.Timer // wakes the intake then
	room   bufferRoom

	mu      sync.Mutex // guards the fields below, and is held during a flush
	pending *batch     // nil: no readings wait
	lost    int        // events with QoS 0 in a flush that has failed
	found   findings   // of the flushes since the buffer was opened
	err     error      // of one of them; nothing more is stored until the intake has seen it
}

// bufferRoom is how much more an open writeBuffer may take.
type bufferRoom struct{ Readings, Events, Bytes int64 }

// Buffered events may use 1/bufferShare of an organisation's queue limits.
// At those limits, its publishers are refused.
const bufferShare = 100

// bufferRoom returns how much each intake may buffer. It reports false if that is not known.
func (r *recorder) bufferRoom(ctx context.Context) (bufferRoom, bool) {
	events, err := r.s.Devices.Limit(ctx, r.org, quota.OrgQueue)
	if err != nil {
		return bufferRoom{}, false
	}
	bytes, err := r.s.Devices.Limit(ctx, r.org, quota.OrgQueueBytes)
	if err != nil {
		return bufferRoom{}, false
	}
	shares := int64(bufferShare * r.layout.Partitions())
	return bufferRoom{Readings: batchReadings, Events: events / shares, Bytes: min(bytes, queueBytes) / shares}, true
}

// take reports whether b fits, and subtracts it.
func (r *bufferRoom) take(b *batch) bool {
	r.Readings -= int64(b.size())
	r.Events -= int64(b.queued)
	r.Bytes -= b.queuedBytes
	return min(r.Readings, r.Events, r.Bytes) >= 0
}

func newWriteBuffer(host batchStore, org auth.OrgID, wake func()) *writeBuffer {
	return &writeBuffer{host: host, org: org, wake: wake, direct: rate.NewLimiter(rate.Every(directEvery), directBurst)}
}

// isOpen reports whether events wait for their acknowledgement.
func (w *writeBuffer) isOpen() bool { return !w.due.IsZero() }

// open opens the buffer if b is worth it, and reports whether it did.
func (w *writeBuffer) open(ctx context.Context, b *batch) bool {
	if len(b.readings) == 0 || b.size() > batchReadings/2 || w.direct.Allow() {
		return false
	}
	room, ok := w.host.bufferRoom(ctx)
	if !ok {
		return false
	}
	w.room, w.due = room, time.Now().Add(bufferFor)
	w.timer = time.AfterFunc(bufferFor, w.wake)
	return true
}

// add copies the readings of b, unless a flush has failed.
func (w *writeBuffer) add(b *batch) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	if w.pending == nil {
		w.pending = newBatch(0)
	}
	for i, unit := range b.units {
		w.pending.units[len(w.pending.readings)+i] = unit
	}
	w.pending.readings = append(w.pending.readings, b.readings...)
	w.pending.position = b.position
	w.pending.volatile += b.volatile
	return nil
}

// flush commits the readings that wait. Any goroutine may call it, also with the alarms locked.
// It leaves the result for the intake, and returns the error that the intake has yet to see.
func (w *writeBuffer) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := w.pending
	if b == nil {
		return w.err
	}
	w.pending = nil
	defer b.release()
	outcomes, err := w.host.append(life(w.org), b)
	if err != nil {
		w.err, w.lost = err, b.volatile
		return err
	}
	w.found.addOutcomes(b, outcomes)
	return nil
}

// close flushes the buffer, and returns the result of all flushes since it was opened.
func (w *writeBuffer) close() (found findings, lost int, err error) {
	w.timer.Stop()
	w.due = time.Time{}
	err = w.flush()
	w.mu.Lock()
	defer w.mu.Unlock()
	found, lost = w.found, w.lost
	w.found, w.lost, w.err = findings{}, 0, nil
	return found, lost, err
}

// buffers reports whether a batch goes through the buffer.
func (in *intake) buffers(ctx context.Context, b *batch) bool {
	if b.urgent || b.position < in.stored {
		return false
	}
	return in.buffer.isOpen() || in.buffer.open(ctx, b)
}

// commitLater judges and buffers a batch. Its events stay in the queue, unless the buffer is due or full.
func (in *intake) commitLater(ctx context.Context, b *batch, events *consumer.Batch) error {
	w := in.buffer
	if len(b.readings) > 0 {
		_, err := in.host.judge(ctx, b, func() error { return w.add(b) })
		if err != nil {
			return err
		}
		in.stored = b.position
		in.recordedBatch(b.readings)
	}
	if !w.room.take(b) || !time.Now().Before(w.due) {
		return in.closeBuffer()
	}
	events.Postpone()
	return nil
}

// closeBuffer commits the buffered readings, so that the next batch may acknowledge their events.
// If that fails, the queued events are read again.
func (in *intake) closeBuffer() error {
	if !in.buffer.isOpen() {
		return nil
	}
	found, lost, err := in.buffer.close()
	in.findings.units = append(in.findings.units, found.units...)
	in.findings.replaced = append(in.findings.replaced, found.replaced...)
	in.findings.problems = append(in.findings.problems, found.problems...)
	if err != nil {
		in.located = false
		in.consumer.Rewind()
		in.failing.forget()
		in.host.reportUnstored(err)
		in.giveUp(lost)
	}
	return err
}
