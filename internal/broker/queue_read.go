package broker

import (
	"golang.org/x/sync/semaphore"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A read of a queue asks for a number of entries, whose size is known only afterwards. So it begins
// with few, and asks for more while they are small.
const (
	minRead       = 2 // a read that returns fewer entries than it asked for has found the end
	maxRead       = 32
	maxSharedRead = 512 // in a cluster each read is a round trip
	// readBytes is how much a read aims at.
	readBytes = 128 << 10
)

// nextReadSize returns how many entries to ask for after a read that returned these.
func (c *conn) nextReadSize(entries []engine.Entry) int {
	size := min(4*len(entries), maxSharedRead)
	if !c.b.cfg.Shared {
		size = min(size, maxRead)
	}
	for i := range entries {
		if m := entries[i].Message; m != nil {
			size = min(size, readBytes/(1+contentSize(m)))
		}
	}
	return max(size, minRead)
}

// newReadSlots returns the bound on the entries that an organisation's clients are reading at one time.
// Those are not in the outbound budget yet.
func newReadSlots(budget int64) *semaphore.Weighted {
	return semaphore.NewWeighted(max(maxSharedRead, budget/(256<<10)))
}

// takeReadSlots takes up to want of the organisation's read slots, and returns how many.
// It waits only for the smallest read.
func (c *conn) takeReadSlots(want int) (int, error) {
	for ; want > minRead; want = max(want/2, minRead) {
		if c.tenant.readSlots.TryAcquire(int64(want)) {
			return want, nil
		}
	}
	if err := c.tenant.readSlots.Acquire(c.ctx, int64(want)); err != nil {
		return 0, err
	}
	return want, nil
}
