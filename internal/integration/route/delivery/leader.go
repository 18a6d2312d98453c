package delivery

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
)

// What a worker asks of control, besides the operations of its ledger.
const (
	getOrder     rpc.Method[none, order]    = "job.order"
	noteProgress rpc.Method[progress, none] = "job.progress"
)

// What control asks of a worker that has started.
const (
	getReport    rpc.Method[int, report]   = "job.report"
	tendWorker   rpc.Method[tending, bool] = "job.tend"
	skipMessages rpc.Method[[]string, int] = "job.skip"
	wakeWorker   rpc.Notice[none]          = "job.wake"
)

// An order is what a worker starts from, besides its job.
type order struct {
	Place   place
	Version string
	Limit   size
	Stored  record
	Mark    *string // of its predecessor's session, if that is known
}

// progress is what control remembers of a worker.
type progress struct {
	Mark   string
	Counts Counts
	Added  Counts // since the last progress
}

// A Leader runs workers for control, on a node that leads partitions. All fields are required.
type Leader struct {
	Engine    Engine
	Log       *slog.Logger
	Importers []Importer // one for each catalog
}

// Serve runs the worker that control orders on nc, until the link, the worker's session or ctx ends.
func (l Leader) Serve(ctx context.Context, nc net.Conn) {
	h := &hosted{leader: l}
	mux := new(rpc.Mux)
	getReport.Handle(mux, func(ctx context.Context, head int) (report, error) { return h.worker.Load().report(ctx, head), nil })
	skipMessages.Handle(mux, func(ctx context.Context, ids []string) (int, error) { return h.worker.Load().skipHead(ctx, ids) })
	wakeWorker.Handle(mux, func(none) { h.worker.Load().wake() })
	tendWorker.Handle(mux, func(ctx context.Context, t tending) (bool, error) {
		crowded := h.worker.Load().tend(ctx, t)
		return crowded, h.sendProgress(ctx)
	})
	worklink.Serve(ctx, nc, mux, h)
}

func (l Leader) importJob(ctx context.Context, link *rpc.Conn, key Key) (*Job, error) {
	for _, importer := range l.Importers {
		job, err := importer(ctx, link, key)
		if !errors.Is(err, rpc.ErrUnknownMethod) {
			return job, err
		}
	}
	return nil, rpc.ErrUnknownMethod
}

// hosted is a worker as a worklink.Worker.
type hosted struct {
	leader   Leader
	worker   atomic.Pointer[worker] // set by Start
	watching sync.WaitGroup
}

// Start implements worklink.Worker.
func (h *hosted) Start(ctx context.Context, link *rpc.Conn, end func()) error {
	o, err := getOrder.Call(ctx, link, none{})
	if err != nil {
		return err
	}
	job, err := h.leader.importJob(ctx, link, o.Place.Key)
	if err != nil {
		return err
	}
	here := &process{engine: h.leader.Engine, log: h.leader.Log}
	w := newWorker(here, control{link: link}, o.Place, o.Stored)
	w.assign(job, o.Version)
	if o.Mark != nil {
		w.mark.random = *o.Mark
	}
	err = w.start(ctx, o.Limit)
	h.worker.Store(w)
	if err != nil {
		return err
	}
	h.watching.Go(func() {
		w.consumer.AwaitLoss(ctx)
		end()
	})
	return h.sendProgress(ctx)
}

// Finish implements worklink.Worker.
func (h *hosted) Finish(ctx context.Context, abort bool) {
	w := h.worker.Load()
	if w == nil {
		return
	}
	if abort {
		w.stop()
	}
	h.watching.Wait()
	w.release(ctx)
	_ = h.sendProgress(ctx) // the next worker starts from the stored counts
}

func (h *hosted) sendProgress(ctx context.Context) error {
	w := h.worker.Load()
	_, err := noteProgress.Call(ctx, w.control.link, progress{Mark: w.mark.random, Counts: w.currentCounts(), Added: w.total.take()})
	return err
}
