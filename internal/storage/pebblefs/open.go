package pebblefs

import "github.com/cockroachdb/pebble/v2"

// OpenStore is pebble.Open for a store that stays open, and runs one compaction at a time.
//
// Pebble's default scheduler wakes the process ten times a second, for each store, to see whether more
// compactions may run at once. With a fixed limit that never happens, and the end of one starts the next.
func OpenStore(dir string, o *pebble.Options) (*pebble.DB, error) {
	o.CompactionConcurrencyRange = func() (lower, upper int) { return 1, 1 }
	o.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	return pebble.Open(dir, o)
}
