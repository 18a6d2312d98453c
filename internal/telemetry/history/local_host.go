package history

import (
	"context"

	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A localHost is the intakeHost in the recorder's own process.
type localHost struct {
	*recorder
	in    *intake
	queue int
}

func (h *localHost) position(ctx context.Context) (uint64, error) {
	return h.s.Store.Position(ctx, h.org, h.queue)
}

func (h *localHost) resetPosition(ctx context.Context) error {
	_, err := h.s.Store.Append(ctx, h.org, nil, &tsdb.Position{Queue: h.queue})
	return err
}

func (h *localHost) fill(ctx context.Context, b *batch, events *consumer.Batch) error {
	stream := h.in.stream
	waiting := events.All(ctx)
	if stream != nil && h.in.partitioned {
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
	return nil
}

func (h *localHost) add(ctx context.Context, b *batch, e engine.Entry) (err error) {
	// A batch takes in events that arrive while it is read, so once for the batch is not enough.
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

func (h *localHost) store(ctx context.Context, b *batch) (_ []tsdb.Outcome, attempted bool, _ error) {
	h.storing.Lock()
	defer h.storing.Unlock()
	if err := h.s.Observe(ctx, h.org, b.readings); err != nil {
		return nil, false, err
	}
	outcomes, err := h.s.Store.Append(ctx, h.org, b.readings, &tsdb.Position{Queue: h.queue, Offset: b.position})
	h.s.watcher.Stored(h.org, err)
	h.s.announce(h.org, b.readings)
	return outcomes, true, err
}

func (h *localHost) endStep(ctx context.Context, _ []tsdb.Reading, last bool) bool {
	if h.moving.Load() && h.s.Leaders.Store.TakesWriters(h.org) {
		h.layoutChanged()
	}
	found := h.in.findings
	h.in.findings = findings{}
	return h.absorb(ctx, found, last)
}
