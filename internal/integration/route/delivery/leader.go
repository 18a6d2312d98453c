package delivery

import (
	"context"
	"errors"
	"log/slog"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
)

// The methods that a worker calls on control, besides those of its ledger.
const (
	getOrder     worklink.Method[none, order]    = "job.order"
	noteProgress worklink.Method[progress, none] = "job.progress"
)

// The methods that control calls on a worker that has started.
const (
	getReport      worklink.Method[int, report]       = "job.report"
	maintainWorker worklink.Method[maintenance, bool] = "job.tend"
	saveWorker     worklink.Method[none, none]        = "job.save"
	skipMessages   worklink.Method[[]string, int]     = "job.skip"
	wakeWorker     worklink.Signal                    = "job.wake"
)

// An order holds the data that a worker needs to start, besides its job.
type order struct {
	Place   place
	Version string
	Limit   size
	Stored  record
	Mark    *string // of its predecessor's session, if that is known
}

// progress is the state of a worker that control remembers.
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

// NewWorker returns a worker for the job that control will order.
func (l Leader) NewWorker() worklink.Worker { return &leaderWorker{leader: l} }

func (l Leader) importJob(ctx context.Context, link *rpc.Conn, key Key) (*Job, error) {
	for _, importer := range l.Importers {
		job, err := importer(ctx, link, key)
		if !errors.Is(err, rpc.ErrUnknownMethod) {
			return job, err
		}
	}
	return nil, rpc.ErrUnknownMethod
}

// A leaderWorker is a worker that gets its job over a link, and ends when the link does. So it keeps control informed of its counts.
type leaderWorker struct {
	worker // zero until Start has the job
	leader Leader
}

// Handle implements worklink.Worker.
func (w *leaderWorker) Handle(mux *worklink.Mux) {
	w.worker.Handle(mux)
	maintainWorker.Handle(mux, func(ctx context.Context, t maintenance) (bool, error) {
		crowded := w.maintain(ctx, t)
		return crowded, w.sendProgress(ctx)
	})
}

// Start implements worklink.Worker.
func (w *leaderWorker) Start(ctx context.Context, control worklink.Peer) (<-chan struct{}, error) {
	o, err := getOrder.Call(ctx, control, none{})
	if err != nil {
		return nil, err
	}
	job, err := w.leader.importJob(ctx, control.Conn, o.Place.Key)
	if err != nil {
		return nil, err
	}
	w.init(&process{engine: w.leader.Engine, log: w.leader.Log}, control, o.Place, o.Stored)
	w.assign(job, o.Version)
	w.limit = o.Limit
	if o.Mark != nil {
		w.mark.random = *o.Mark
	}
	lost, err := w.worker.Start(ctx, control)
	if err != nil {
		return nil, err
	}
	return lost, w.sendProgress(ctx)
}

// Finish implements worklink.Worker.
func (w *leaderWorker) Finish(ctx context.Context, abort bool) {
	if w.job == nil {
		return
	}
	w.worker.Finish(ctx, abort)
	w.release(ctx)
	_ = w.sendProgress(ctx) // the next worker starts from the stored counts
}

func (w *leaderWorker) sendProgress(ctx context.Context) error {
	_, err := noteProgress.Call(ctx, w.control, progress{Mark: w.mark.random, Counts: w.currentCounts(), Added: w.total.take()})
	return err
}
