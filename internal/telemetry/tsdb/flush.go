package tsdb

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// tendChunk is how many channels are rewritten in one commit.
const tendChunk = 128

// A flush takes time for every channel, and unflushed readings take memory. So the more channels
// there are, the more may wait. At twice MaxFlushAt, Append flushes by itself, which slows the writer down.
const (
	MaxFlushAt        = 64 << 20
	minFlushAt        = 16 << 20
	flushAtPerChannel = 2 << 10
)

// FlushAt returns how many unflushed bytes call for a Flush.
func (s *Store) FlushAt() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var channels int64
	for _, o := range s.orgs {
		channels += o.channels.Load()
	}
	return min(max(channels*flushAtPerChannel, minFlushAt), MaxFlushAt)
}

// A frozen channel is a channel as it was when a rewrite of its blocks began.
type frozen struct {
	c       *channel
	next    state // to be stored
	head    []byte
	since   int64
	until   int64
	lastID  int64 // of the journal's records that the head includes
	flushed bool
}

// freeze begins a rewrite of a channel's blocks. The caller holds mu.
func (o *org) freeze(c *channel) *frozen {
	return &frozen{c: c, next: c.state, head: c.head, since: c.since, until: c.until, lastID: o.lastID}
}

// flush merges the head into the readings and the hourly aggregates.
func (f *frozen) flush(b *pebble.Batch, x *blocks) error {
	x.head = pending(x.head, f.head, f.since)
	added, err := x.merge(b, raw, x.head)
	if err != nil {
		return err
	}
	_, err = x.merge(b, hours, fold(added, hour))
	f.next.through, f.flushed = f.lastID, true
	return err
}

// save writes the channel's record, if the rewrite has changed it.
func (f *frozen) save(b *pebble.Batch, x *blocks) {
	if f.flushed || x.grown != 0 {
		f.next.bytes += x.grown
		x.o.set(b, key(x.o.id, keyChannel, f.c.id), f.c.record(f.next))
	}
}

// settle brings a channel up to date with a rewrite that is committed. The caller holds mu.
func (o *org) settle(f *frozen) {
	c := f.c
	o.bytes -= c.size()
	c.bytes, c.through = f.next.bytes, f.next.through
	if f.flushed {
		c.head, c.since = bytes.Clone(c.head[len(f.head):]), f.until
		c.dirty = len(c.head) > 0 || c.live != f.next.live
	}
	o.bytes += c.size()
}

// all returns the channels in the order of their keys. The caller holds mu.
func (o *org) all() (all []*channel) {
	for _, source := range o.sources {
		all = slices.AppendSeq(all, maps.Values(source))
	}
	slices.SortFunc(all, func(a, b *channel) int { return cmp.Compare(a.id, b.id) })
	return all
}

// A rewriter changes the blocks of one channel.
type rewriter func(*frozen, *pebble.Batch, *blocks) error

// rewrite applies fn to each channel. Appends go on meanwhile.
func (o *org) rewrite(ctx context.Context, all []*channel, fn rewriter) error {
	for channels := range slices.Chunk(all, tendChunk) {
		if err := ctx.Err(); err != nil {
			return err
		}
		chunk := make([]*frozen, len(channels))
		o.mu.Lock()
		for i, c := range channels {
			c.busy = true
			chunk[i] = o.freeze(c)
		}
		o.mu.Unlock()

		err := o.rewriteChunk(chunk, fn)

		o.mu.Lock()
		for _, f := range chunk {
			f.c.busy = false
			if err == nil {
				o.settle(f)
			}
		}
		o.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// rewriteChunk makes one commit. It is not synced: the journal still has what it adds.
func (o *org) rewriteChunk(chunk []*frozen, fn rewriter) error {
	it, err := o.s.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer it.Close()
	b := o.s.db.NewBatch()
	x := newBlocks(o, it, 0)
	x.growth = newGrowth()
	for _, f := range chunk {
		x.reset(f.c.id)
		if err := fn(f, b, x); err != nil {
			return err
		}
		f.save(b, x)
	}
	return o.s.commitGrowth(b, pebble.NoSync, x.growth)
}

// Flush moves an organisation's readings from the journal into blocks.
func (s *Store) Flush(ctx context.Context, id auth.OrgID) error {
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		return o.flush(ctx)
	})
}

func (o *org) flush(ctx context.Context) error {
	o.mu.Lock()
	dirty := slices.DeleteFunc(o.all(), func(c *channel) bool { return !c.dirty })
	last, journal := o.lastID, o.unflushed.Load()
	o.mu.Unlock()
	if len(dirty) == 0 && journal == 0 {
		return nil
	}
	if err := o.s.needRoom(); err != nil {
		return err
	}
	if err := o.rewrite(ctx, dirty, (*frozen).flush); err != nil {
		return err
	}
	b := o.s.db.NewBatch()
	for _, kind := range [...]byte{keyJournal4, keyJournal} {
		_ = b.DeleteRange(key(o.id, kind), key(o.id, kind, last+1), nil) // fails only on a closed batch
	}
	if err := o.s.commit(b, pebble.Sync); err != nil {
		return err
	}
	o.account(-journal)
	return nil
}
