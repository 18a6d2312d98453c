package delivery

import (
	"context"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
)

// A part is control's side of a job in one partition.
type part struct {
	ledger *ledger
	slot   *worklink.Slot
	// local is the worker, unless the worker runs on the partition's leader. Then local never runs: it has the job,
	// and stands in for the worker's counts, state and alerts while there is no link.
	local worker
	mark  atomic.Pointer[string] // of the last session on a leader
}

func (r *Runner) newPart(at place, onLeader bool, stored record) *part {
	p := &part{ledger: &ledger{r, at.Key, at.Layout, at.Partition}}
	control := new(worklink.Mux)
	p.ledger.handle(control)
	p.local.init(&r.process, control.Peer(), at, stored)
	c := worklink.Config{Org: at.Key.Org, Partition: at.Partition, Local: &p.local, Lost: r.supervisor.Wake}
	if onLeader {
		c.Dial, c.Bind = r.cfg.Dial, p.bind
	}
	p.slot = worklink.NewSlot(c)
	return p
}

// bind serves a worker on a leader. That needs no fence, because it asks control for its rights before every write.
func (p *part) bind(mux *worklink.Mux) (fence func()) {
	l := p.ledger
	getOrder.Handle(mux, func(ctx context.Context, _ none) (order, error) {
		stored, err := l.load(ctx)
		at := place{l.key, l.layout, l.partition}
		return order{Place: at, Version: p.local.version, Limit: p.local.limit, Stored: stored, Mark: p.mark.Load()}, err
	})
	noteProgress.Handle(mux, p.note)
	l.handle(mux)
	p.local.job.Export(&mux.RPC)
	return nil
}

func (p *part) note(_ context.Context, news progress) (none, error) {
	p.mark.Store(&news.Mark)
	p.local.total.add(news.Added)
	p.local.mu.Lock()
	defer p.local.mu.Unlock()
	p.local.counts = news.Counts
	return none{}, nil
}

// start does nothing if the worker runs.
func (p *part) start(ctx context.Context, limit size) error {
	if p.slot.Running() {
		return nil
	}
	p.slot.Stop(ctx, false) // a lost worker may still read its limit
	p.local.limit = limit
	if err := p.slot.Start(ctx); err != nil {
		p.local.failed(backlogUnavailable(err))
		return err
	}
	if worker := p.slot.Worker(); worker.Remote() {
		p.local.assign(p.local.job, p.local.version) // which clears the failure
		wakeWorker.Send(worker)                      // a retry may have been asked for since the worker read its list
	}
	return nil
}

// report includes at most head IDs.
func (p *part) report(ctx context.Context, head int) report {
	r, err := getReport.Call(ctx, p.slot.Worker(), head)
	if err != nil {
		return p.local.report(head)
	}
	return r
}

// maintain runs the periodic maintenance of one part, and reports whether the destination has no connection left for it.
func (p *part) maintain(ctx context.Context, t maintenance) (crowded bool) {
	crowded, err := maintainWorker.Call(ctx, p.slot.Worker(), t)
	if err != nil {
		p.local.reportFailure(ctx, t.Now)
	}
	return crowded
}
