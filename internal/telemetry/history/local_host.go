package history

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A localHost is the worker and the intakeHost in the recorder's own process. The localHosts of an organisation
// share its decoders and its formulas.
type localHost struct {
	*recorder
	in    *intake
	queue int
}

// Handle implements worklink.Worker.
func (h *localHost) Handle(mux *worklink.Mux) {
	callAwait.Handle(mux, func(ctx context.Context, _ none) (none, error) { return none{}, h.in.await(ctx) })
}

// Start implements worklink.Worker.
func (h *localHost) Start(context.Context, worklink.Peer) (lost <-chan struct{}, err error) {
	h.in.start()
	return nil, nil //nolint:nilnil // an intake reclaims a lost session
}

// Finish implements worklink.Worker.
func (h *localHost) Finish(context.Context, bool) { h.in.finish() }

func (h *localHost) position(ctx context.Context) (uint64, error) {
	return h.s.Store.Position(ctx, h.org, h.queue)
}

func (h *localHost) progress(ctx context.Context) (tsdb.Progress, error) {
	return h.s.Store.Progress(ctx, h.org, h.queue)
}

func (*localHost) cacheShare() int { return 1 }

func (h *localHost) resetPosition(ctx context.Context) error {
	_, err := h.s.Store.Append(ctx, h.org, nil, &tsdb.Position{Queue: h.queue})
	return err
}

func (h *localHost) fill(ctx context.Context, b *batch, events *consumer.Batch) error {
	if h.in.settings.Enabled {
		if err := h.in.origins.restore(ctx, h.readLabelled); err != nil {
			return err
		}
	}
	stream := h.in.stream
	waiting := events.All(ctx)
	if stream != nil && h.in.partitions > 1 {
		waiting = puttingBack(readAhead(ctx, events), events) // a partition that is away must not keep the stream from the others
		h.mapping.Lock()
		defer h.mapping.Unlock()
	}
	if err := stream.Begin(ctx); err != nil {
		return err
	}
	for e := range waiting {
		if err := h.add(ctx, b, e); err != nil {
			return err
		}
		if b.size() >= batchReadings || stream.Full() {
			break
		}
	}
	if err := stream.Commit(ctx); err != nil { // new devices exist before their readings do
		return err
	}
	b.mappingProblems = stream.Problems()
	// A buffered event is read again after a crash, and must then mean the same.
	if stream.Declared() {
		h.s.flushBuffers(h.org)
	}
	b.urgent = b.urgent || b.queued > 0 && (stream.Declared() || !stream.Replayable())
	if len(b.readings) == 0 {
		return nil
	}
	var err error
	h.in.lineages, err = h.s.Devices.Lineages(ctx, h.org) // one of the new devices may have the id of a deleted one
	return err
}

func (h *localHost) add(ctx context.Context, b *batch, e engine.Entry) (err error) {
	// A batch includes events that arrive while it is read, so loading the lineages once per batch is not enough.
	h.in.lineages, err = h.s.Devices.Lineages(ctx, h.org)
	if err != nil {
		return err
	}
	h.in.meanings, err = h.s.Meanings(ctx, h.org)
	if err != nil {
		return err
	}
	return h.in.add(ctx, b, e)
}

func (h *localHost) judge(ctx context.Context, b *batch, keep func() error) (called bool, err error) {
	h.locks.batches.RLock()
	defer h.locks.batches.RUnlock()
	h.storing.Lock()
	defer h.storing.Unlock()
	defer h.calculator.forgetIf(&err)
	if err := h.calculator.add(ctx, h.in, h, b); err != nil {
		return false, err
	}
	if err := h.s.Observe(ctx, h.org, b.readings); err != nil {
		return false, err
	}
	err = keep()
	h.s.watcher.Stored(h.org, err)
	h.s.announce(h.org, b.readings)
	return true, err
}

func (h *localHost) append(ctx context.Context, b *batch) ([]tsdb.Outcome, error) {
	defer h.s.room.note(h.org, true)
	return h.s.Store.Append(ctx, h.org, b.readings, &tsdb.Position{Queue: h.queue, Offset: b.position})
}

func (h *localHost) reportUnstored(err error) {
	h.storing.Lock()
	defer h.storing.Unlock()
	h.calculator.forget()
	h.s.watcher.Stored(h.org, err)
}

func (h *localHost) endStep(ctx context.Context, _ []tsdb.Reading, last bool) bool {
	if h.moving.Load() && h.s.Leaders.Store.TakesWriters(h.org) {
		h.layoutChanged()
	}
	found := h.in.findings
	h.in.findings = findings{}
	return h.absorb(ctx, found, last)
}
