package delivery

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
)

// markPrefix begins the filter in which a session keeps its mark. It is stored.
const markPrefix = "$keepmq/route/"

// A mark distinguishes a session from every other that the job has had, because offsets start over in each.
// The session keeps it as a subscription, so the two cannot be separated by a crash or a restore.
type mark struct {
	random string
	// partition is the partition that owns the mark. A change of layout copies subscriptions to the new partitions.
	partition int
	// adopted is when a connector's session from before stored format 10 got its mark, in Unix
	// milliseconds. Its earlier messages keep the IDs that their receiver may have seen.
	adopted int64
}

func (m mark) filter() string {
	filter := markPrefix + m.random + "/" + strconv.FormatInt(m.adopted, 10)
	if m.partition > 0 {
		filter += "/" + strconv.Itoa(m.partition)
	}
	return filter
}

// markIn returns the mark of a partition's session with these filters, or a new one.
func markIn(filters []string, partition int) (m mark, found bool) {
	for _, f := range filters {
		random, rest, _ := strings.Cut(strings.TrimPrefix(f, markPrefix), "/")
		adopted, _, _ := strings.Cut(rest, "/")
		m = mark{random: random, partition: partition}
		m.adopted, _ = strconv.ParseInt(adopted, 10, 64) // anything else fails the comparison
		if m.filter() == f {
			return m, true
		}
	}
	m = mark{random: rand.Text()[:16], partition: partition}
	if len(filters) > 0 && partition == 0 {
		m.adopted = time.Now().UnixMilli()
	}
	return m, false
}

// claim takes the job's session, and works out the epoch in which its offsets count.
func (w *worker) claim(ctx context.Context) error {
	claim := engine.Claim{ID: w.job.session(w.key), Expiry: engine.Forever, Queue: int(w.limit.Messages), QueueBytes: w.limit.Bytes, DropOldest: true}
	if _, err := w.consumer.Claim(ctx, claim); err != nil {
		return err
	}
	m, found := markIn(w.consumer.Filters(), w.partition)
	// The new filters are added before the old ones go, so that a change misses no message.
	filters := append(slices.Clone(w.job.Filters), m.filter())
	if err := w.consumer.SetFilters(ctx, slices.Concat(w.consumer.Filters(), filters)); err != nil {
		return err
	}
	if err := w.consumer.SetFilters(ctx, filters); err != nil {
		return err
	}
	if !found && w.mark.random != "" {
		w.raise(ctx, "route.dropped", "Its backlog was deleted, with the messages that were waiting. It goes on with new messages.")
	}
	w.mark, w.epoch = m, m.random
	// A restore sets the offsets back. No worker starts while one is under way.
	restored, err := askRestored.Call(ctx, w.control, none{})
	if err != nil {
		return err
	}
	w.epoch = epochOf(m, restored)
	return nil
}

func backlogUnavailable(err error) error {
	reason := errs.Message(err)
	if reason == "" {
		reason = "the message store is unavailable"
	}
	return errs.Wrap(errs.Unavailable, err, "its backlog cannot be opened: "+reason)
}

// step is the worker's consumer.Step.
func (w *worker) step(ctx context.Context) (more bool, err error) {
	if w.job.Paused {
		return false, nil
	}
	accepted := w.acceptance() != nil
	if accepted { // so that it is used now, and not for a later change
		w.disconnect()
	}
	if w.takesTurns.Load() && w.listed != nil && !accepted {
		defer w.disconnect() // a write connects by itself
	} else if w.recheck.Swap(false) || w.dest == nil {
		err := w.persist(ctx, func() error {
			_, err := w.begin(ctx)
			return err
		})
		if err != nil {
			return false, err
		}
	}
	if err := w.awaitRoom(ctx); err != nil {
		return false, err
	}
	if !w.behind {
		w.awaitBatch(ctx)
	}
	w.behind, err = w.consumer.Consume(ctx, w.handle)
	if err != nil {
		return false, err
	}
	if w.refusals > 0 {
		err := w.retryAll(ctx)
		w.awaitEvidence(ctx)
		return true, err
	}
	if !w.retry.Load() {
		return w.behind || w.listFull, nil
	}
	if w.replaying {
		return true, nil // a failed message may still be in the queue too, and would be written twice
	}
	return true, w.retryFailed(ctx, false)
}

// writeInterval is the least time between batches that are not full, if each needs a call to control or
// a new connection. That cost then does not grow with the rate of messages.
const writeInterval = 200 * time.Millisecond

// awaitBatch gives a batch time to fill. It also keeps a job whose rights take long to check from using a whole processor.
func (w *worker) awaitBatch(ctx context.Context) {
	const checkInterval = 250 * time.Millisecond
	kind := w.job.Kind
	if w.control.Remote() || w.takesTurns.Load() {
		sleep.For(ctx, time.Until(w.permitted.Add(writeInterval)))
	}
	for left := max(kind.BatchWait, min(4*w.prepared, checkInterval)); left > 0 && ctx.Err() == nil; left -= checkInterval {
		if left > checkInterval && !w.worthWaiting(ctx) {
			return
		}
		sleep.For(ctx, min(left, checkInterval))
	}
}

// worthWaiting reports whether a batch has begun and has room for more.
func (w *worker) worthWaiting(ctx context.Context) bool {
	stats, err := w.view.Stats(ctx, w.job.session(w.key).Owner)
	if err != nil || w.retry.Load() {
		return false
	}
	buffered, bufferedBytes := w.consumer.Buffered()
	messages, bytes := int(stats.Queued)+buffered, int(stats.QueuedBytes)+bufferedBytes
	share := 4 * int64(w.partitions)
	backlogFilling := w.job.Queue > 0 && (stats.Queued > int64(w.job.Queue)/share || stats.QueuedBytes > w.job.QueueBytes/share)
	return messages > 0 && messages < w.job.Kind.BatchMessages && bytes < w.job.Kind.BatchBytes && bufferedBytes < maxWaiting/2 && !backlogFilling
}

// maxWindow is how many bytes of a backlog are read at most in search of a message that the destination accepts.
const maxWindow = 32 << 20

// take reads the next messages. For each, it also returns how many entries it has read from that one on.
func (w *worker) take(ctx context.Context, from *consumer.Batch) (inputs []Input, entriesFrom func(int) int) {
	inputs = make([]Input, 0, w.lastTaken)
	positions := make([]int, 0, w.lastTaken)
	entries, size := 0, 0
	w.replaying, w.windowFull = false, false
	// The job's condition may leave out most messages, so the window widens with each refusal.
	widen := 1 << min(w.refusals, 10)
	for e := range from.All(ctx) {
		entries++
		if e.Message == nil || strings.HasPrefix(e.Message.Topic.String(), markPrefix) {
			continue
		}
		inputs = append(inputs, w.inputOf(e))
		positions = append(positions, entries-1)
		w.replaying = w.replaying || e.Sent
		size += len(e.Message.Payload) + len(e.Message.Properties) + len(e.Message.Topic.String())
		tooWide := widen > 1 && size+len(inputs)*inputSize >= maxWindow
		w.windowFull = len(inputs)/widen >= w.job.Kind.BatchMessages || size/widen >= w.job.Kind.BatchBytes || tooWide
		if w.windowFull {
			break
		}
	}
	w.lastTaken = len(inputs)
	return inputs, func(i int) int { return entries - positions[i] }
}

// handle delivers one batch from the backlog. Messages that the destination refuses stay there, unless there is
// evidence that they are at fault. It fails only when the worker is stopped.
func (w *worker) handle(ctx context.Context, from *consumer.Batch) error {
	inputs, entriesFrom := w.take(ctx, from)
	if len(inputs) == 0 { // somebody may have emptied the backlog
		w.clearStuck()
		w.refusals = 0
		w.succeeded()
	}
	left, err := w.deliver(ctx, inputs)
	if errors.Is(err, errRefusesAll) {
		w.refusals++
		w.refused = entriesFrom(len(inputs) - len(left))
		from.PutBack(w.refused)
		w.reuseIDs(left)
		return nil
	}
	if err == nil && len(left) > 0 {
		from.PutBack(entriesFrom(len(inputs) - len(left)))
		w.reuseIDs(left)
	}
	if err != nil {
		// The buffer keeps the messages with QoS 0 that are neither delivered nor set aside.
		left = left[w.setAsideDoubtful(ctx, left):]
		if len(left) > 0 {
			from.PutBack(entriesFrom(len(inputs) - len(left)))
		}
		from.DropBuffered()
		w.reuseIDs(left)
	}
	return err
}

// reuseIDs makes sure that the messages with QoS 0 that were put back get the same IDs again.
func (w *worker) reuseIDs(left []Input) {
	for i := range left {
		if left[i].buffered {
			w.volatile--
		}
	}
}

// inputOf gives a message its ID. The ID of a queued message includes its time of arrival besides its offset,
// so it stays the same in a restored backlog, and differs from the ID of a later message with the same offset.
func (w *worker) inputOf(e engine.Entry) Input {
	in := InputOf(e.Message)
	if e.Offset == 0 {
		w.volatile++
		in.ID, in.buffered = w.key.ID+"-"+w.life+"-"+strconv.FormatUint(w.volatile, 10), true
		return in
	}
	in.Offset, in.queued, in.seen = uint64(e.Offset), true, e.Sent
	id := append(make([]byte, 0, 64), w.key.ID...)
	if w.partition > 0 {
		id = strconv.AppendInt(append(id, "-p"...), int64(w.partition), 10)
	}
	id = strconv.AppendUint(append(id, '-'), in.Offset, 10)
	if e.Message.Received > w.mark.adopted {
		id = strconv.AppendInt(append(id, '-'), e.Message.Received, 36)
	}
	in.ID = string(id)
	return in
}
