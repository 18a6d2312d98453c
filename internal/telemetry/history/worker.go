package history

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// workerGathersFor is gatherFor in a worker. It bounds the calls that control gets.
const workerGathersFor = 100 * time.Millisecond

// eventsAtOnce is how many events a worker adds before it checks whether the batch is full.
const eventsAtOnce = 100

// A worker is the intakeHost on the leader of a partition.
type worker struct {
	all     *Workers
	conn    *rpc.Conn
	linked  context.Context // ends with conn
	polling sync.WaitGroup
	due     atomic.Bool // control is to get the progress

	mu      sync.Mutex // held while the intake is started or stopped; guards running
	running bool

	buffer atomic.Pointer[writeBuffer] // of the intake; nil before Start

	// Control's queries flush the buffer while the intake runs. So writing guards writer, and the changes of terms.
	writing sync.Mutex

	// Set by Start, and then used by the intake's goroutine.
	in         *intake
	writer     *partitioned.Writer
	borrower   Borrower
	calculator calculator
	terms      batchTerms
	report     stepReport // of the current step
	untold     bool       // control has missed a report of lost readings
}

// Handle implements worklink.Worker.
func (w *worker) Handle(mux *worklink.Mux) {
	callConfigure.Handle(mux, w.configure)
	callAwait.Handle(mux, w.awaitDevices)
	callFlush.Handle(mux, w.flush)
}

// Start implements worklink.Worker.
func (w *worker) Start(ctx context.Context, control worklink.Peer) (lost <-chan struct{}, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	linked, unlink := context.WithCancel(context.WithoutCancel(ctx))
	w.conn, w.linked = control.Conn, linked
	w.polling.Go(func() {
		defer unlink()
		w.keepPolling()
	})
	defer context.AfterFunc(ctx, w.disconnect)() // so that a stop does not wait for a history that is away
	a, err := callAssignment.Call(ctx, w.conn, none{})
	if err != nil {
		return nil, err
	}
	set, err := a.Settings.settings()
	if err != nil {
		return nil, err
	}
	w.writer, w.borrower = w.all.Writers.For(a.Grant), w.all.Borrow(w.conn)
	w.in = newIntake(w, w.all.Engine, a.Place, set, workerGathersFor, w.all.Log)
	w.in.relay = mapper.NewRelay(a.Place.Org, set.Table)
	w.in.lineages = new(devices.Lineages)
	w.all.host.Supersede(control, sessionOf(a.Place.Org).In(a.Place.Partition))
	if err := w.in.reclaim(ctx); err != nil {
		return nil, err
	}
	w.running = true
	w.buffer.Store(w.in.buffer)
	w.due.Store(true)
	w.in.start()
	return nil, nil //nolint:nilnil // an intake reclaims a lost session
}

func (w *worker) configure(ctx context.Context, sent workerSettings) (none, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.running {
		return none{}, worklink.ErrNoWorker
	}
	set, err := sent.settings()
	if err != nil {
		return none{}, err
	}
	w.in.stop()
	w.endStep(ctx, nil, false) // passes on the findings of the write buffer
	defer w.in.start()
	if w.in.settings.sameRecording(set) {
		return none{}, nil
	}
	if err := w.in.configure(ctx, set); err != nil {
		return none{}, err
	}
	w.in.relay = mapper.NewRelay(w.in.org, set.Table)
	w.due.Store(true)
	return none{}, nil
}

func (w *worker) awaitDevices(ctx context.Context, _ none) (none, error) {
	w.mu.Lock()
	running := w.running
	w.mu.Unlock()
	if !running {
		return none{}, worklink.ErrNoWorker
	}
	return none{}, w.in.await(ctx)
}

// flush must not take mu, whose holder may wait for a batch that waits for the caller.
func (w *worker) flush(context.Context, none) (none, error) {
	if buffer := w.buffer.Load(); buffer != nil {
		return none{}, buffer.flush()
	}
	return none{}, nil
}

// Finish implements worklink.Worker.
func (w *worker) Finish(context.Context, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running {
		w.in.finish()
	}
	w.running = false
}

// keepPolling returns when the link has ended.
func (w *worker) keepPolling() {
	for {
		select {
		case <-time.After(time.Second):
			w.poll()
		case <-w.conn.Done():
			return
		}
	}
}

// poll makes the intake advance and report its progress, unless it is being started or stopped.
func (w *worker) poll() {
	if !w.mu.TryLock() {
		return
	}
	defer w.mu.Unlock()
	if w.running {
		w.due.Store(true)
		w.in.poll()
	}
}

// disconnect ends the worker soon. Control then starts another.
func (w *worker) disconnect() { _ = w.conn.Close() }

func (w *worker) wanted(ctx context.Context) (bool, error) {
	return callWanted.Call(ctx, w.conn, none{})
}

func (w *worker) layoutChanged() { _ = noticeLayout.Send(w.conn, none{}) } // without a link, the next start fails

func (w *worker) reportGap(ctx context.Context, gap consumer.Gap) error {
	_, err := callGap.Call(ctx, w.conn, gap)
	return err
}

func (w *worker) position(context.Context) (uint64, error) {
	w.writing.Lock()
	defer w.writing.Unlock()
	return w.writer.Position(w.linked)
}

func (w *worker) progress(ctx context.Context) (tsdb.Progress, error) {
	w.writing.Lock()
	defer w.writing.Unlock()
	return w.writer.Progress(ctx)
}

func (w *worker) readInputs(ctx context.Context, requests []inputRequest) ([]deviceInputs, error) {
	return callInputs.Call(ctx, w.conn, requests)
}

func (w *worker) readUnits(ctx context.Context, sources []string) (sourceUnits, error) {
	found, err := callUnits.Call(ctx, w.conn, sources)
	if errors.Is(err, rpc.ErrUnknownMethod) { // during a rolling upgrade
		return sourceUnits{None: true}, nil
	}
	return found, err
}

func (w *worker) readLabelled(ctx context.Context, after string) ([]labelledChannel, error) {
	return callLabelled.Call(ctx, w.conn, after)
}

func (w *worker) noteLate(ctx context.Context, all []latePeriod) error {
	_, err := callLate.Call(ctx, w.conn, all)
	return err
}

func (w *worker) registryVersion() uint64 { return w.terms.RegistryVersion }

func (w *worker) cacheShare() int { return w.in.partitions }

func (w *worker) resetPosition(context.Context) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	_, err := w.writer.Append(w.linked, nil, 0, tsdb.Usage{})
	return err
}

func (w *worker) fill(ctx context.Context, b *batch, events *consumer.Batch) error {
	waiting := readAhead(ctx, events)
	if len(waiting) == 0 {
		return nil
	}
	if w.in.settings.Enabled {
		if err := w.in.origins.restore(ctx, w.readLabelled); err != nil {
			return err
		}
	}
	terms, err := callBegin.Call(w.linked, w.conn, w.in.tracker.progress())
	if err != nil {
		return err
	}
	w.in.lineages.Apply(terms.Lineages)
	if terms.Meanings != nil {
		w.in.meanings = terms.Meanings
	}
	w.writing.Lock()
	w.terms = terms
	w.writing.Unlock()
	if w.in.relay != nil {
		w.in.relay.Begin(terms.Recall)
	}
	for len(waiting) > 0 && b.size() < batchReadings {
		n := min(len(waiting), eventsAtOnce)
		if err := w.add(ctx, b, waiting[:n]); err != nil {
			return err
		}
		waiting = waiting[n:]
	}
	events.PutBack(len(waiting))
	if w.in.relay != nil {
		b.mappingProblems = w.in.relay.Problems()
	}
	return nil
}

func (w *worker) add(ctx context.Context, b *batch, events []engine.Entry) error {
	if w.in.relay != nil {
		var messages []*engine.Message
		for _, e := range events {
			if e.Message != nil && !b.follows(e) {
				messages = append(messages, e.Message)
			}
		}
		ask := func(all []mapper.Mention) ([]mapper.Verdict, error) { return callMention.Call(w.linked, w.conn, all) }
		if err := w.in.relay.Prepare(messages, ask); err != nil {
			return err
		}
	}
	for _, e := range events {
		if err := w.in.add(ctx, b, e); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) judge(_ context.Context, b *batch, keep func() error) (called bool, err error) {
	defer w.calculator.forgetIf(&err)
	if err := w.calculator.add(w.linked, w.in, w, b); err != nil {
		return false, err
	}
	if err := w.borrower.Observe(w.linked, b.readings, w.terms.Changed); err != nil {
		w.report.Failed = true
		return false, err
	}
	err = keep()
	w.report.Failed = err != nil
	w.report.Buffered = w.in.buffer.isOpen()
	w.report.Digest = DigestOf(b.readings)[:]
	return true, err
}

func (w *worker) append(_ context.Context, b *batch) ([]tsdb.Outcome, error) {
	w.writing.Lock()
	defer w.writing.Unlock()
	return w.writer.Append(w.linked, withStoredNames(w.in.lineages, b.readings), b.position, w.terms.Limit)
}

func (w *worker) bufferRoom(context.Context) (bufferRoom, bool) {
	return w.terms.Room, w.terms.Room != bufferRoom{}
}

func (w *worker) reportUnstored(error) {
	w.calculator.forget()
	w.report.Failed = true
}

func (w *worker) endStep(_ context.Context, stored []tsdb.Reading, last bool) (told bool) {
	report, found := w.report, w.in.findings
	w.report, w.in.findings = stepReport{}, findings{}
	due := w.due.Swap(false)
	report.Problems = mergeProblems(found.problems)
	report.Units = withoutRepeatedBooleans(found.units)
	report.Replaced = found.replaced
	if !due && !last && !report.Failed && report.Digest == nil && len(report.Problems)+len(report.Units)+len(report.Replaced) == 0 {
		return true
	}
	report.Last = last
	reply, err := callEnd.Call(w.linked, w.conn, report)
	if err != nil {
		w.disconnect()
		w.untold = w.untold || slices.ContainsFunc(found.problems, func(p problem) bool { return p.source == wholeHistory })
		return !w.untold
	}
	if err := w.settle(stored, reply.Changed, due); err != nil {
		w.disconnect() // so that the alarms start again from the history
	}
	return reply.Told
}

// settle gives the alarms all outstanding information, and only then lets their time advance.
func (w *worker) settle(stored []tsdb.Reading, changed, advance bool) error {
	if err := w.borrower.Stored(w.linked, stored, changed); err != nil || !advance {
		return err
	}
	progress := w.in.tracker.progress()
	if err := w.borrower.Advance(w.linked, progress.Through); err != nil {
		return err
	}
	return noticeProgress.Send(w.conn, progress)
}

// mergeProblems adds up those with the same source and kind.
func mergeProblems(all []problem) (merged []reportedProblem) {
	index := map[noticeKey]int{}
	for _, p := range all {
		key := noticeKey{p.source, p.kind}
		if i, found := index[key]; found {
			merged[i].Lost += p.Lost
			continue
		}
		index[key] = len(merged)
		merged = append(merged, reportedProblem{p.source, p.kind, p.Problem})
	}
	return merged
}
