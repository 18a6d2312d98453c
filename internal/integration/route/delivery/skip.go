package delivery

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
)

// skipWait is how long Skip waits for the worker.
const skipWait = 10 * time.Second

// A skip is an order to move messages to the list of failed messages.
type skip struct {
	ids   map[string]bool // not changed once it is made
	last  string
	done  chan int // has room for one; gets how many were moved
	moved int
}

// Head returns the IDs of at most limit messages at which a job is stuck: the first of each worker's last write, if that has failed.
// They are taken from the partitions in turn, because the first of each is the likeliest to be at fault.
func (r *Runner) Head(ctx context.Context, key Key, limit int) (ids []string) {
	reports := inParallel(r.partsOf(key), func(p *part) report { return p.report(ctx, limit) })
	for i := range limit {
		for p := range reports {
			if head := reports[p].Head; i < len(head) && len(ids) < limit {
				ids = append(ids, head[i])
			}
		}
	}
	return ids
}

// Skip moves the messages that Head has returned to the list of failed messages. It returns their
// number, without those that were delivered meanwhile.
func (r *Runner) Skip(ctx context.Context, key Key, ids []string) (int, error) {
	var moved atomic.Int64
	failures := inParallel(r.partsOf(key), func(p *part) error {
		n, err := skipMessages.Call(ctx, p.slot.Worker(), ids)
		if errors.Is(err, worklink.ErrNoWorker) {
			return nil
		}
		moved.Add(int64(n))
		return err
	})
	return int(moved.Load()), errors.Join(failures...)
}

func (w *worker) skipHead(ctx context.Context, ids []string) (int, error) {
	order := &skip{ids: map[string]bool{}, done: make(chan int, 1)}
	for _, id := range ids {
		order.ids[id] = true
	}
	if !w.takeSkip(order) {
		return 0, nil
	}
	w.wake()
	ctx, cancel := context.WithTimeout(ctx, skipWait)
	defer cancel()
	select {
	case moved := <-order.done:
		return moved, nil
	case <-ctx.Done():
		// Only the destination knows whether it has committed them.
		return 0, errs.E(errs.Conflict, "the destination has not answered yet; the route skips once it does, unless it is restarted first")
	}
}

// takeSkip reports whether the worker is still stuck at some of those messages.
func (w *worker) takeSkip(order *skip) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range w.stuck {
		if order.ids[id] {
			order.last = id
		}
	}
	if order.last == "" {
		return false
	}
	w.skip = order
	return true
}

func (w *worker) toSkip() map[string]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.skip == nil {
		return nil
	}
	return w.skip.ids
}

// setStuck notes the messages of a failed write, from the one at which it has stopped.
func (w *worker) setStuck(b *batch, at int) {
	var ids []string
	for i := at; i < len(b.messages); i++ {
		ids = append(ids, b.inputOf(i).ID)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(ids) > len(w.stuck) || !slices.Equal(ids, w.stuck[:len(ids)]) { // a smaller batch does not shorten the list
		w.stuck = ids
	}
}

func (w *worker) clearStuck() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stuck = nil
}

// stuckAfter returns the IDs that still block a job after a committed batch. Skipping proves nothing about the next message.
func stuckAfter(stuck []string, b *batch) []string {
	i := slices.Index(stuck, b.inputs[len(b.inputs)-1].ID)
	if len(b.messages) > 0 || i < 0 {
		return nil
	}
	return stuck[i+1:]
}

// advance counts a committed batch, and reports whether the order is carried out.
func (s *skip) advance(b *batch) bool {
	for _, r := range b.rejected {
		if s.ids[r.Input.ID] {
			s.moved++
		}
	}
	if !slices.ContainsFunc(b.inputs, func(in Input) bool { return in.ID == s.last }) {
		return false
	}
	s.done <- s.moved
	return true
}
