package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	restFor          = 10 * time.Second // before a block that the device ignored is read again
	rejoinEvery      = 10 * time.Minute // blocks that were split are tried whole again
	sharedTimeWindow = time.Second      // values that a poll read within this time of its end share one timestamp
	lateAfter        = 3 * time.Second  // of delay, summed over polls, until that is a problem
)

// finishWithin is how long a poller that is stopped waits for the answer to its last request.
const finishWithin = 2 * time.Second

// A block is points that one request reads.
type block struct {
	points []int // indexes in the source, by address
}

// A Poller reads the points of one source.
type Poller struct {
	Bus    *Bus
	Source plan.Source

	blocks []block
	joined time.Time
	rests  map[request]time.Time // until when the blocks that the unit has ignored are left out

	failures int           // polls in a row
	lineTime time.Duration // for which the last request held the line
}

// Run polls until ctx ends or the unit stops answering. It may be called again.
func (p *Poller) Run(ctx context.Context, report plan.Report) error {
	tick := time.NewTicker(p.Source.Interval)
	defer tick.Stop()
	defer p.Bus.retries.noteLive(p, false) // the bus may outlive the poller
	var delay pollDelay
	for {
		samples, err := p.pollInTurn(ctx)
		if err != nil {
			return err
		}
		if delay.isLate(time.Now(), p.Source.Interval) {
			warning := fmt.Sprintf("polls are late: the line is too busy for an interval of %v; "+
				"raise interval, or lower the timeout of units that do not answer", p.Source.Interval)
			samples = append(samples, plan.Sample{Point: plan.WholeSource, Warning: warning})
		}
		report(samples)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// pollInTurn polls once. After a failure it first waits for its turn among the silent units.
func (p *Poller) pollInTurn(ctx context.Context) ([]plan.Sample, error) {
	retries := &p.Bus.retries
	var wasted time.Duration
	if p.failures > 0 {
		turn := retries.await(ctx, p.failures)
		defer func() { retries.finish(turn, wasted) }()
	}
	samples, err := p.poll(ctx)
	retries.noteLive(p, err == nil)
	if err != nil {
		p.failures++
		wasted = p.lineTime
		return nil, err
	}
	p.failures = 0
	return samples, nil
}

// A pollDelay sums the time by which polls have exceeded their interval plus a quarter. So it
// notices one long stall as well as a line that is always too slow, but not a single timeout.
type pollDelay struct {
	last time.Time
	sum  time.Duration
}

// isLate records the end of a poll, and reports whether polling is too slow.
func (d *pollDelay) isLate(now time.Time, interval time.Duration) bool {
	if !d.last.IsZero() {
		excess := now.Sub(d.last) - interval*5/4
		d.sum = min(max(d.sum+excess, 0), lateAfter)
	}
	d.last = now
	return d.sum == lateAfter
}

// read sends one request, and notes for how long that held the line. If ctx ends meanwhile, the
// request still has finishWithin, because abandoning it closes the line that other sources use.
func (p *Poller) read(ctx context.Context, q request) ([]byte, error) {
	if err := p.Bus.lockUnlessDone(ctx); err != nil {
		return nil, err
	}
	defer p.Bus.unlock()
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		sleep.For(lasting, finishWithin)
		cancel()
	})()
	began := time.Now()
	data, err := p.Bus.readLocked(lasting, q, &p.Source)
	p.lineTime = time.Since(began)
	return data, err
}

// join groups the points into as few blocks as the source's limits allow.
func (p *Poller) join() {
	s := &p.Source
	order := make([]int, len(s.Points))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, _ := s.Points[i].Span()
		b, _ := s.Points[j].Span()
		return cmp.Or(cmp.Compare(s.Points[i].Table, s.Points[j].Table), cmp.Compare(a, b))
	})
	p.blocks, p.joined = nil, time.Now()
	var q request
	for _, i := range order {
		x, most := &s.Points[i], int(s.MaxBlock)
		if x.Table.Bits() {
			most *= 16
		}
		first, end := x.Span()
		if x.Table != q.table || first > q.first+q.count+int(s.MaxGap) || end-q.first > most {
			p.blocks, q = append(p.blocks, block{}), request{table: x.Table, first: first}
		}
		b := &p.blocks[len(p.blocks)-1]
		b.points, q.count = append(b.points, i), max(q.count, end-q.first)
	}
}

func (p *Poller) request(b block) request {
	head := &p.Source.Points[b.points[0]]
	q := request{unit: byte(*p.Source.Unit), table: head.Table}
	q.first, _ = head.Span()
	for _, i := range b.points {
		_, end := p.Source.Points[i].Span()
		q.count = max(q.count, end-q.first)
	}
	return q
}

// poll reads every block once. It halves a block that the device refuses until the
// wrong register is isolated, so that its neighbours are still read.
func (p *Poller) poll(ctx context.Context) ([]plan.Sample, error) {
	if p.rests == nil {
		p.rests = map[request]time.Time{}
	}
	if time.Since(p.joined) > rejoinEvery {
		p.join()
	}
	samples := make([]plan.Sample, 0, len(p.Source.Points))
	for i := 0; i < len(p.blocks); i++ {
		b := p.blocks[i]
		q := p.request(b)
		if time.Now().Before(p.rests[q]) {
			continue
		}
		data, err := p.read(ctx, q)
		switch half := len(b.points) / 2; {
		case half > 0 && refused(err) && !errors.Is(err, exception(1)) && !errors.Is(err, exception(6)):
			p.blocks = slices.Replace(p.blocks, i, i+1, block{points: b.points[:half]}, block{points: b.points[half:]})
			i--
			continue
		case err == nil || refused(err):
		case len(samples) == 0 || errors.Is(err, errConnect) || ctx.Err() != nil:
			// Some devices ignore a wrong address, so begin with another block next time.
			p.blocks = append(slices.Delete(p.blocks, i, i+1), b)
			clear(p.rests) // they may have been silent only because the unit was losing power
			return nil, err
		case errors.Is(err, errSilent):
			p.rests[q] = p.Bus.retries.reserveBlock(p.lineTime)
		}
		read := time.Now().Truncate(time.Millisecond)
		for _, k := range b.points {
			var x plan.Sample
			if err != nil {
				x.Fault = err.Error()
			} else {
				x = decode(&p.Source.Points[k], data, q.first)
			}
			x.Point, x.Time = k, read
			samples = append(samples, x)
		}
	}
	shareTime(samples)
	return samples, nil
}

// shareTime gives the values of a poll one timestamp, except for those that a slow poll read early. Events
// are half as large if their values share a timestamp.
func shareTime(samples []plan.Sample) {
	for i := range samples {
		if time.Since(samples[i].Time) < sharedTimeWindow {
			samples[i].Time = time.Time{}
		}
	}
}
