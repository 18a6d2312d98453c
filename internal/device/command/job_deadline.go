package command

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/device/downlink"
)

// A deadlineWheel is a timing wheel with a slot for each second. It replaces a timer for each device,
// which would wake all devices of a broadcast at the same moment. Seconds are Unix times, and 0 is never.
type deadlineWheel struct {
	slots map[int64]map[downlink.Device]struct{}
	next  int64 // no slot is earlier
}

// move changes the deadline of a device.
func (w *deadlineWheel) move(d downlink.Device, from, to int64) {
	delete(w.slots[from], d)
	if len(w.slots[from]) == 0 {
		delete(w.slots, from)
	}
	if to == 0 {
		return
	}
	if len(w.slots) == 0 {
		*w = deadlineWheel{slots: map[int64]map[downlink.Device]struct{}{}, next: to}
	}
	if w.slots[to] == nil {
		w.slots[to] = map[downlink.Device]struct{}{}
	}
	w.slots[to][d] = struct{}{}
	w.next = min(w.next, to)
}

// takeDue removes and returns the earliest slot, or nil if none is due.
func (w *deadlineWheel) takeDue(now int64) map[downlink.Device]struct{} {
	for ; len(w.slots) > 0 && w.next <= now; w.next++ {
		if due := w.slots[w.next]; due != nil {
			delete(w.slots, w.next)
			return due
		}
	}
	return nil
}

// wakeAtDeadline schedules a check of the device's jobs for when the first of them expires or times out. The caller holds o.mu.
func (o *jobOutbox) wakeAtDeadline(d downlink.Device, t *thing, jobs []row) {
	var deadline int64
	if len(jobs) > 0 {
		deadline = o.s.now().Add(24 * time.Hour).Unix() // which also forgets a device that was deleted
	}
	for _, job := range jobs {
		if job.Status == Queued {
			deadline = min(deadline, job.Expires.Unix()+1)
		} else if !job.replyDue.IsZero() {
			deadline = min(deadline, job.replyDue.Unix()+1)
		}
	}
	o.deadlines.move(d, t.deadline, deadline)
	t.deadline = deadline
}

// wakeDue wakes the devices whose deadline has come, a few at a time.
func (o *jobOutbox) wakeDue(ctx context.Context) error {
	for {
		o.mu.Lock()
		due := o.deadlines.takeDue(o.s.now().Unix())
		o.mu.Unlock()
		if due == nil {
			return nil
		}
		for d := range due {
			if err := o.queue.WakeInTurn(ctx, d); err != nil {
				return err
			}
		}
	}
}
