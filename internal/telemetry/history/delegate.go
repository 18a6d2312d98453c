package history

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// workerTimeout is how long control waits for a worker to apply new settings. After that it closes the link.
const workerTimeout = 10 * time.Second

// Leaders holds the dependencies that control needs to let partition leaders record readings.
type Leaders struct {
	// Store is the same as Config.Store.
	Store *partitioned.Database
	// Dial connects to the Workers of a partition's leader.
	Dial worklink.Dial
	// Lend adds the handlers of the alarms for one worker.
	Lend func(auth.OrgID, *rpc.Mux) Lender
}

// A delegate holds control's state for the successive workers on the leaders of one partition.
type delegate struct {
	r         *recorder
	partition int
	tracker   tracker
	settings  atomic.Pointer[workerSettings]
	inBatch   atomic.Bool // from begin until the worker reports the step, begins another, or is fenced

	flushing sync.Mutex  // held during a flush, so that a second query waits for it too
	buffered atomic.Bool // the worker has reported buffered readings since the last flush
}

// A workerLink is control's end of the link to one worker.
type workerLink struct {
	*delegate
	lender    Lender
	registrar *mapper.Registrar
	since     atomic.Int64 // the last Progress.Since, by the worker's clock

	mu       sync.Mutex // guards what the worker was sent last
	lineages uint64
	meanings *reading.TypeMeanings
}

// startRemote starts a worker on each partition's leader.
func (r *recorder) startRemote(ctx context.Context) error {
	for p := range r.layout.Partitions() {
		d := &delegate{r: r, partition: p}
		d.settings.Store(r.settings.forWorker())
		r.remote = append(r.remote, d)
		r.slots = append(r.slots, worklink.NewSlot(worklink.Config{Org: r.org, Partition: p, Dial: r.s.Leaders.Dial, Bind: d.bind}))
	}
	return r.startWorkers(ctx)
}

// configureRemote returns once no worker is in a batch that began before the call, or that uses other settings.
func (r *recorder) configureRemote() {
	ctx, cancel := context.WithTimeout(context.Background(), workerTimeout)
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	for p, d := range r.remote {
		set := r.settings.forWorker()
		d.settings.Store(set)
		all.Go(func() { worklink.Configure(ctx, r.slots[p], callConfigure, *set) })
	}
}

// mayHaveBuffered reports whether flush has anything to do or to wait for.
func (d *delegate) mayHaveBuffered() bool {
	if !d.flushing.TryLock() {
		return true
	}
	defer d.flushing.Unlock()
	return d.buffered.Load()
}

// flush commits the readings that the worker has buffered, if it has reported any.
func (d *delegate) flush() error {
	d.flushing.Lock()
	defer d.flushing.Unlock()
	if !d.buffered.Swap(false) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.r.s.awaitFor)
	defer cancel()
	_, err := callFlush.Call(ctx, d.r.slots[d.partition].Worker(), none{})
	return err
}

// bind gives a worker a grant for the history's stores, and lends it the watches of the alarms. The returned fence revokes both.
func (d *delegate) bind(mux *worklink.Mux) (fence func()) {
	r, m := d.r, &mux.RPC
	l := &workerLink{delegate: d, lender: r.s.Leaders.Lend(r.org, m), registrar: r.s.Mapper.Registrar()}
	grant, revoke := r.s.Leaders.Store.Grant(r.org, d.partition)
	callAssignment.Handle(m, func(context.Context, none) (assignment, error) {
		return assignment{place{r.org, r.layout, d.partition}, *d.settings.Load(), grant}, nil
	})
	callBegin.Handle(m, l.begin)
	callMention.Handle(m, l.mention)
	callInputs.Handle(m, r.readInputs)
	callLabelled.Handle(m, r.readLabelled)
	callUnits.Handle(m, r.readUnits)
	callLate.Handle(m, func(ctx context.Context, all []latePeriod) (none, error) { return none{}, r.noteLate(ctx, all) })
	callEnd.Handle(m, l.end)
	callWanted.Handle(m, func(ctx context.Context, _ none) (bool, error) { return r.wanted(ctx) })
	callGap.Handle(m, func(ctx context.Context, gap consumer.Gap) (none, error) { return none{}, r.reportGap(ctx, gap) })
	noticeLayout.Handle(m, func(none) { r.layoutChanged() })
	noticeProgress.Handle(m, l.noteProgress)
	return func() {
		revoke()
		l.lender.Close()
		d.inBatch.Store(false)
	}
}

func (l *workerLink) noteProgress(p Progress) {
	l.noteSince(p.Since)
	l.tracker.through.Store(min(p.Through, time.Now().UnixMilli()))
}

// noteSince records the end of a gap by control's clock. With another clock, the alarms could count the gap as silence.
func (l *workerLink) noteSince(since int64) {
	if l.since.Swap(since) != since {
		l.tracker.since.Store(time.Now().UnixMilli())
	}
}

func (l *workerLink) begin(ctx context.Context, p Progress) (terms batchTerms, err error) {
	s, org := l.r.s, l.r.org
	l.inBatch.Store(false)
	l.r.locks.batches.RLock()
	l.inBatch.Store(true)
	l.r.locks.batches.RUnlock()
	l.noteSince(p.Since) // the alarms must know of a gap before they judge what follows it
	terms.Limit, err = s.Leaders.Store.Limit(ctx, org)
	if err != nil {
		return terms, err
	}
	lineages, err := s.Devices.Lineages(ctx, org)
	if err != nil {
		return terms, err
	}
	meanings, err := s.currentMeanings(ctx, org)
	if err != nil {
		return terms, err
	}
	room, _ := l.r.bufferRoom(ctx) // without any, the worker does not buffer
	l.mu.Lock()
	defer l.mu.Unlock()
	terms.Lineages, l.lineages = lineages.Since(l.lineages)
	if meanings != l.meanings {
		terms.Meanings, l.meanings = *meanings, meanings
	}
	terms.RegistryVersion = l.r.registryVersion()
	terms.Recall = l.registrar.Recall()
	terms.Changed = l.lender.Changed()
	terms.Room = room
	return terms, nil
}

func (l *workerLink) mention(ctx context.Context, all []mapper.Mention) ([]mapper.Verdict, error) {
	r := l.r
	r.mapping.Lock()
	defer r.mapping.Unlock()
	stream := r.stream.Load()
	if stream == nil {
		return nil, errs.E(errs.Unavailable, "the mappings have changed")
	}
	verdicts, err := l.registrar.Answer(store.ForOrg(ctx, string(r.org)), stream, all)
	if err != nil {
		return nil, err
	}
	var found findings
	for _, p := range stream.Problems() {
		found.problems = append(found.problems, problem{p.Subject, p.Kind, p.Problem})
	}
	r.absorb(life(r.org), found, false)
	return verdicts, nil
}

func (l *workerLink) end(ctx context.Context, report stepReport) (stepReply, error) {
	r := l.r
	if report.Buffered {
		l.buffered.Store(true) // before anybody learns of the readings
	}
	l.inBatch.Store(false)
	if r.replay.Swap(false) {
		if _, err := l.mention(ctx, nil); err != nil {
			r.replay.Store(true) // the next event reports it, if it lasts
		}
	}
	r.s.room.note(r.org, true)
	if report.Failed {
		l.lender.Reset()
	}
	if announce := r.s.onDigest.Load(); announce != nil && len(report.Digest) == len(Digest{}) {
		(*announce)(r.org, (*Digest)(report.Digest))
	}
	found := findings{units: report.Units, replaced: report.Replaced}
	for _, p := range report.Problems {
		found.problems = append(found.problems, problem{p.Source, p.Kind, p.Problem})
	}
	told := r.absorb(life(r.org), found, report.Last)
	return stepReply{Told: told, Changed: l.lender.Changed()}, nil
}
