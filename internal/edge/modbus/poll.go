package modbus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	restFor     = 10 * time.Second // before a block that the device ignored is read again
	rejoinEvery = 10 * time.Minute // blocks that were split are tried whole again
	together    = time.Second      // values that a poll read within this before its end share one time
)

// A block is points that one request reads.
type block struct {
	points []int // indexes in the source, by address
	rests  time.Time
}

// A Poller reads the points of one source.
type Poller struct {
	Bus    *Bus
	Source plan.Source

	blocks []block
	joined time.Time
}

// Run polls until ctx ends or the unit stops answering. It may be called again.
func (p *Poller) Run(ctx context.Context, report plan.Report) error {
	tick := time.NewTicker(p.Source.Interval)
	defer tick.Stop()
	for {
		samples, err := p.poll(ctx)
		if err != nil {
			return err
		}
		report(samples)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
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
// wrong register stands alone, so that its neighbours are still read.
func (p *Poller) poll(ctx context.Context) ([]plan.Sample, error) {
	if time.Since(p.joined) > rejoinEvery {
		p.join()
	}
	samples := make([]plan.Sample, 0, len(p.Source.Points))
	for i := 0; i < len(p.blocks); i++ {
		b := p.blocks[i]
		if time.Now().Before(b.rests) {
			continue
		}
		q := p.request(b)
		data, err := p.Bus.read(ctx, q, &p.Source)
		switch half := len(b.points) / 2; {
		case half > 0 && refused(err) && !errors.Is(err, exception(1)) && !errors.Is(err, exception(6)):
			p.blocks = slices.Replace(p.blocks, i, i+1, block{points: b.points[:half]}, block{points: b.points[half:]})
			i--
			continue
		case err == nil || refused(err):
		case len(samples) == 0 || errors.Is(err, errConnect) || ctx.Err() != nil:
			// Some devices ignore a wrong address, so begin with another block next time.
			p.blocks = append(slices.Delete(p.blocks, i, i+1), b)
			return nil, err
		case errors.Is(err, errSilent):
			p.blocks[i].rests = time.Now().Add(restFor)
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

// shareTime leaves their own times only to the values that a slow poll read early. Events
// are half as large if their values have one time.
func shareTime(samples []plan.Sample) {
	for i := range samples {
		if time.Since(samples[i].Time) < together {
			samples[i].Time = time.Time{}
		}
	}
}
