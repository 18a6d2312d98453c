package edge

import (
	"maps"
	"slices"
	"time"
)

// maxEvent keeps a reading well below a record's size, and a device's default byte rate.
const maxEvent = 32 << 10

// A collector writes what the configured sources read to the spool. Readings that arrive
// during one sync share the next.
type collector struct {
	spool *spool
	queue chan reading
}

// keep is a plant.Keep. Many fields become several events with the same time.
func (c *collector) keep(source string, at time.Time, fields map[string]any) {
	payload, err := encodeReading(at, source, fields)
	switch {
	case err != nil:
		c.spool.log.Error("a reading cannot be encoded", "source", source, "err", err)
	case len(payload) <= maxEvent:
		c.queue <- reading{source, payload}
	default:
		for names := range slices.Chunk(slices.Sorted(maps.Keys(fields)), (len(fields)+1)/2) {
			half := make(map[string]any, len(names))
			for _, name := range names {
				half[name] = fields[name]
			}
			c.keep(source, at, half)
		}
	}
}

// run writes until the queue is closed.
func (c *collector) run() {
	failing := false
	for first := range c.queue {
		batch := []reading{first}
		for range len(c.queue) {
			batch = append(batch, <-c.queue)
		}
		err := c.spool.append(time.Now(), batch)
		if err != nil && !failing {
			c.spool.log.Error("readings cannot be kept; they are lost and counted until this changes", "err", err)
		}
		failing = err != nil
	}
}
