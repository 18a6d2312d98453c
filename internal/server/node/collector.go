package node

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// By default, Go lets the heap grow by its live size between two collections. But a collection
// takes time only for objects with pointers, and much of a busy server's heap has none: block
// caches, memtables and unflushed readings. Leaving those out saves memory at little cost.
const (
	leastGrowth    = 64 << 20
	largeGrowth    = 512 << 20 // beyond it, the heap grows by at most half
	leastGCPercent = 20
	gcPercentStep  = 10 // a change stops all goroutines for a moment, so small ones are not made
)

// gcPercent returns the GOGC for a heap of the given live bytes. scanned is the part of them that contains pointers.
func gcPercent(live, scanned uint64) int {
	growth := max(leastGrowth, scanned+scanned/2) // a heap that consists of connections may still roughly double
	growth = min(growth, max(largeGrowth, live/2))
	if growth >= live {
		return 100
	}
	steps := (100*growth/live + gcPercentStep/2) / gcPercentStep
	return max(int(steps*gcPercentStep), leastGCPercent)
}

// tuneCollector sets GOGC after each collection until ctx ends, unless the operator has set it.
func tuneCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	current := 100
	defer debug.SetGCPercent(current)
	for {
		select {
		case <-ctx.Done():
			return
		case <-nextCollection():
		}
		s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
		metrics.Read(s)
		if percent := gcPercent(s[0].Value.Uint64(), s[1].Value.Uint64()); percent != current {
			current = percent
			debug.SetGCPercent(percent)
		}
	}
}

// nextCollection returns a channel that is closed after the next collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(done chan struct{}) { close(done) }, done)
	return done
}
