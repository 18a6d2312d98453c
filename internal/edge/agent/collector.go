package agent

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plant"
)

const (
	// maxEvent keeps a reading well below a record's size, and a device's default byte rate.
	maxEvent = 32 << 10
	// maxWaiting is how many bytes of readings may wait for the disk. It is several thousand
	// small ones, so that a burst is taken faster than a broker's queue overflows.
	maxWaiting = 256 << 10
)

// A collector writes what the configured sources read to the spool. Readings that arrive
// during one sync share the next.
type collector struct {
	spool *spool

	changed *sync.Cond // its mutex guards the fields below
	waiting []reading
	bytes   int // of waiting
	closed  bool
}

func newCollector(s *spool) *collector {
	return &collector{spool: s, changed: sync.NewCond(new(sync.Mutex))}
}

// keep is a plant.Keep. Many fields become several events.
func (c *collector) keep(e plant.Event) {
	payload, err := encodeEvent(e.Source, e.Fields)
	switch {
	case err != nil:
		c.spool.log.Error("a reading cannot be encoded", "source", e.Source, "err", err)
	case len(payload) <= maxEvent:
		c.add(reading{spoolSource(e.Device, e.Source), payload})
	default:
		for names := range slices.Chunk(slices.Sorted(maps.Keys(e.Fields)), (len(e.Fields)+1)/2) {
			half := plant.Event{Source: e.Source, Device: e.Device, Fields: map[string]plant.Field{}}
			for _, name := range names {
				half.Fields[name] = e.Fields[name]
			}
			c.keep(half)
		}
	}
}

// add waits until there is room for r.
func (c *collector) add(r reading) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for c.bytes >= maxWaiting {
		c.changed.Wait()
	}
	c.waiting = append(c.waiting, r)
	c.bytes += len(r.payload)
	c.changed.Broadcast()
}

// take waits for readings, and returns all. It returns none once the collector is closed and empty.
func (c *collector) take() []reading {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for len(c.waiting) == 0 && !c.closed {
		c.changed.Wait()
	}
	batch := c.waiting
	c.waiting, c.bytes = nil, 0
	c.changed.Broadcast()
	return batch
}

// close makes run return once it has written what waits. Nothing may be kept afterwards.
func (c *collector) close() {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.closed = true
	c.changed.Broadcast()
}

// run writes until the collector is closed.
func (c *collector) run() {
	failing := false
	for batch := c.take(); len(batch) > 0; batch = c.take() {
		err := c.spool.append(time.Now(), batch)
		if err != nil && !failing {
			c.spool.log.Error("readings cannot be kept; they are lost and counted until this changes", "err", err)
		}
		failing = err != nil
	}
}
