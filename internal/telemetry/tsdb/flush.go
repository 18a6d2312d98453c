package tsdb

import (
	"context"
	"runtime"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A commit of upkeep ends at either of these, so that appends and queries get their turn.
const (
	tendTime  = 20 * time.Millisecond
	tendBytes = 1 << 20
)

// A flush takes time for every channel, and unflushed readings take memory. So the more channels
// there are, the more may wait. At twice MaxFlushAt, Append flushes by itself, which slows the writer down.
const (
	MaxFlushAt        = 88 << 20
	minFlushAt        = 22 << 20
	flushAtPerChannel = 2816

	// A larger fleet flushes sooner: its flushes mostly write runs, which is cheap, and its journal takes longer to replay.
	largeFleet   = 250_000 // channels
	largeFlushAt = 56 << 20
)

// FlushAt returns how many unflushed bytes call for a Flush.
func (s *Store) FlushAt() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var channels, largest int64
	for _, o := range s.orgs {
		n := o.channelCount.Load()
		channels += n
		largest = max(largest, n)
	}
	share := s.options.Partition.share
	if largest > share(largeFleet) {
		return share(largeFlushAt)
	}
	return min(max(channels*flushAtPerChannel, share(minFlushAt)), share(MaxFlushAt))
}

// flushIfOverdue slows a writer down whom the regular flushes do not keep up with.
func (o *org) flushIfOverdue(ctx context.Context) error {
	share := o.s.options.Partition.share
	if o.s.unflushed.Load() > share(2*MaxFlushAt) && o.unflushed.Load() > share(1<<20) {
		return o.s.Flush(ctx, o.id)
	}
	return nil
}

// tend calls fn with each of some different numbers, in short commits. These are not synced:
// the journal still has what they add.
func (o *org) tend(ctx context.Context, numbers []int64, fn func(*edit, int64) error) error {
	for len(numbers) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := o.change(ctx, pebble.NoSync, func(e *edit) error {
			for start := time.Now(); len(numbers) > 0 && e.batch.Len() < tendBytes && time.Since(start) < tendTime; {
				if err := fn(e, numbers[0]); err != nil {
					return err
				}
				numbers = numbers[1:]
			}
			return nil
		})
		if err != nil {
			return err
		}
		runtime.Gosched() // or this goroutine has the lock again before one that waits for it wakes
	}
	return nil
}

// A rewriter changes one channel of a page, through the edit's blocks.
type rewriter func(*edit, *page, *channel) error

// rewrite applies fn to those of some channels that exist.
func (o *org) rewrite(ctx context.Context, ids []int64, fn rewriter) error {
	return o.tend(ctx, ids, func(e *edit, id int64) error { return e.rewrite(id, fn) })
}

// rewrite applies fn to a channel, if that exists.
func (e *edit) rewrite(id int64, fn rewriter) error {
	p, err := e.page(pageOf(id))
	if err != nil {
		return err
	}
	c := p.channel(id)
	if c == nil {
		return nil
	}
	e.blocks.reset(id)
	if err := fn(e, p, c); err != nil {
		return err
	}
	if e.blocks.grown != 0 {
		e.save(c)
	}
	return nil
}

// save writes the record of a channel whose blocks were rewritten.
func (e *edit) save(c *channel) {
	c.bytes += e.blocks.grown
	e.bytes += e.blocks.grown
	e.blocks.grown = 0
	e.writeChannel(c)
}

// merge moves a channel's staged readings and its head into the readings and the hourly aggregates.
func (e *edit) merge(c *channel, h *head, s *staged) error {
	if h.tail(c.id) == 0 && !s.changed[slotOf(c.id)] {
		return nil
	}
	x := e.blocks
	x.reset(c.id)
	e.entries = h.entries(e.entries, c.id, h.tail(c.id))
	c.apply(e.entries)
	x.head = append(x.head[:0], s.points[slotOf(c.id)]...)
	x.head = appendStored(x.head, e.entries)
	e.bytes -= costOf(x.head)
	x.head = inOrder(x.head)
	if len(x.head) > 0 {
		e.o.noteFlushed(x.head[0].Time)
	}
	added, err := x.merge(e.batch, raw, x.head)
	if err != nil {
		return err
	}
	e.hours = foldInto(e.hours, added, hour)
	if _, err := x.merge(e.batch, hours, e.hours); err != nil {
		return err
	}
	c.through = e.lastID
	e.save(c)
	return nil
}

// spill merges one channel, and leaves the others of its page.
func (e *edit) spill(p *page, c *channel) error {
	h, err := e.o.head(p.number)
	if err != nil {
		return err
	}
	s, err := e.o.readRuns(e.blocks.it, p)
	if err != nil {
		return err
	}
	defer s.release()
	e.committed = append(e.committed, func() { h.release(c.id) })
	return e.merge(c, h, s)
}

// mergeAll merges all channels of a page, and deletes its runs.
func (e *edit) mergeAll(p *page, h *head) error {
	s, err := e.o.readRuns(e.blocks.it, p)
	if err != nil {
		return err
	}
	defer s.release()
	for i := range p.channels {
		if err := e.merge(&p.channels[i], h, s); err != nil {
			return err
		}
	}
	for _, number := range s.runs {
		e.delete(runKey(e.o.id, p.number, number))
	}
	p.runs, p.staged, p.oldest = 0, 0, 0
	return nil
}

// flushPage empties the head of a page: into a run if that is allowed and cheaper, or else into blocks.
func (e *edit) flushPage(number int64, mayStage bool) error {
	h, err := e.o.head(number)
	if err != nil {
		return err
	}
	p := &e.o.scratch
	if err := e.o.readPage(p, number, wholePage); err != nil {
		return err
	}
	if mayStage && !p.isWorthMerging(len(h.log)) {
		e.stage(p, h)
		e.o.noteFlushed(p.oldest)
	} else if err := e.mergeAll(p, h); err != nil {
		return err
	}
	e.writePage(p)
	e.committed = append(e.committed, h.releaseAll)
	return nil
}

// Flush moves an organisation's readings from the journal into blocks or runs. Appends go on meanwhile.
func (s *Store) Flush(ctx context.Context, id auth.OrgID) error {
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		return o.flush(ctx)
	})
}

func (o *org) flush(ctx context.Context) error {
	var dirty []int64
	var last, journal int64
	err := o.locked(ctx, func() error {
		for number, h := range o.heads {
			if h.isDirty() {
				dirty = append(dirty, number)
			}
		}
		last, journal = o.lastID, o.unflushed.Load()
		return nil
	})
	if err != nil || journal == 0 {
		return err
	}
	if err := o.s.needRoom(); err != nil {
		return err
	}
	slices.Sort(dirty)
	err = o.tend(ctx, dirty, func(e *edit, number int64) error { return e.flushPage(number, o.isLarge()) })
	if err != nil {
		return err
	}
	return o.change(ctx, pebble.Sync, func(e *edit) error {
		for _, kind := range [...]byte{keyJournal4, keyJournal} {
			e.deleteRange(key(o.id, kind, 1), key(o.id, kind, last+1))
		}
		e.committed = append(e.committed, func() { o.account(-journal) })
		return nil
	})
}
