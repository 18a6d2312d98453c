package delivery

import (
	"context"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
)

// A proxy is control's part for a worker on the leader of a partition. Each start makes a new link and a new worker.
type proxy struct {
	dial  worklink.Dial
	place place
	// local never runs. It has the job, and stands in for the worker's counts, state and alerts while there is no link.
	local *worker
	link  atomic.Pointer[worklink.Link] // nil: halted
	mark  atomic.Pointer[string]        // of the last session
}

func (p *proxy) assign(job *Job, version string) { p.local.assign(job, version) }

func (p *proxy) start(ctx context.Context, limit size) error {
	if p.link.Load() != nil {
		return nil
	}
	link, err := p.connect(ctx, limit)
	if err != nil {
		p.local.failed(backlogUnavailable(err))
		return err
	}
	p.local.assign(p.local.job, p.local.version) // which clears the failure
	p.link.Store(link)
	p.wake() // a retry may have been asked for since the worker read its list
	return nil
}

func (p *proxy) connect(ctx context.Context, limit size) (*worklink.Link, error) {
	ledger := p.local.control.ledger
	stored, err := ledger.load(ctx)
	if err != nil {
		return nil, err
	}
	o := order{Place: p.place, Version: p.local.version, Limit: limit, Stored: stored, Mark: p.mark.Load()}
	mux := new(rpc.Mux)
	getOrder.Handle(mux, func(context.Context, none) (order, error) { return o, nil })
	noteProgress.Handle(mux, p.note)
	ledger.export(mux)
	p.local.job.Export(mux)
	nc, err := p.dial(ctx, p.place.Key.Org, p.place.Partition)
	if err != nil {
		return nil, err
	}
	return worklink.Start(ctx, nc, mux, p.local.supervisor.Wake)
}

func (p *proxy) note(_ context.Context, news progress) (none, error) {
	p.mark.Store(&news.Mark)
	p.local.total.add(news.Added)
	p.local.mu.Lock()
	defer p.local.mu.Unlock()
	p.local.counts = news.Counts
	return none{}, nil
}

func (p *proxy) halt(_ context.Context, how halting) {
	link := p.link.Load()
	if link == nil || how == ifLost && link.Err() == nil {
		return
	}
	link.Stop(how == abortWrite)
	p.link.Store(nil)
}

// ask calls the worker.
func ask[In, Out any](ctx context.Context, p *proxy, method rpc.Method[In, Out], in In) (out Out, err error) {
	link := p.link.Load()
	if link == nil {
		return out, rpc.ErrBroken
	}
	return method.Call(ctx, link.Conn, in)
}

func (p *proxy) report(ctx context.Context, head int) report {
	r, err := ask(ctx, p, getReport, head)
	if err != nil {
		return p.local.report(ctx, head)
	}
	return r
}

func (p *proxy) tend(ctx context.Context, t tending) bool {
	crowded, err := ask(ctx, p, tendWorker, t)
	if err != nil {
		p.local.reportFailure(ctx, t.Now)
	}
	return crowded
}

func (p *proxy) skipHead(ctx context.Context, ids []string) (int, error) {
	link := p.link.Load()
	if link == nil {
		return 0, nil
	}
	return skipMessages.Call(ctx, link.Conn, ids)
}

func (p *proxy) wake() {
	if link := p.link.Load(); link != nil {
		_ = wakeWorker.Send(link.Conn, none{}) // the next worker starts awake
	}
}
