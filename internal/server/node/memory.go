package node

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
	"unsafe"

	"github.com/keepmq/keepmq/internal/base/background"
)

// Go's runtime lets a heap grow to twice what lives in it before it looks for
// garbage, and gives memory back slowly. After many connections have come, or
// gone, and then rest, that would stay so: nothing asks for memory, so nobody
// looks. giveBack looks when it has become quiet.
//
// It costs one collection in each quiet time, and none under load.

// headroom is a piece of the heap that nobody touches. It takes no memory of the system,
// and counts as living for Go's runtime: a server that has just started is small, and would
// look for garbage after every few hundred connects. It has to be taken before anything
// else, for memory that was in use before is cleared, and so touched.
const headroom = 24 << 20

// growth is the piece behind it, into which the heap grows under load, and which is used over
// and over then. The processor finds its way there sooner if the system has it in large pages,
// which saves 2 % of a connect. In quiet times, when most of it is given back, large pages would
// have the system fill it again.
const growth = 72 << 20

// growsAt is where growth begins. It finds that out by taking it and letting go of it untouched.
var growsAt = sync.OnceValue(func() uintptr {
	b := make([]byte, growth)
	at := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	preferLarge(at, growth, true)
	return at
})

// Clients that come in waves, seconds apart, must not find everything given back: to take
// it again costs more than to keep it.
const (
	quietEvery = time.Second
	quietMost  = 2 << 20  // allocated within quietEvery, when it counts as quiet
	quietFor   = 3        // times quietEvery, before anything is given back
	worthwhile = 16 << 20 // what may be won
)

// giveBack gives memory back to the system in quiet times, until ctx ends. It calls pack first.
func giveBack(ctx context.Context, pack func()) {
	var q quiet
	background.Every(ctx, quietEvery, func() {
		h := readHeap()
		h.live -= min(h.live, headroom)
		h.held -= min(h.held, headroom)
		give := q.look(h)
		if q.looks == 0 || q.looks == quietFor { // it is busy, or has become quiet
			preferLarge(growsAt(), growth, q.looks == 0)
		}
		if give {
			pack()
			debug.FreeOSMemory()
			q.done = readHeap().allocs
		}
	})
}

// A heap is what the runtime says of its memory, in bytes.
type heap struct {
	allocs uint64 // in all, since the start
	live   uint64 // after the last collection
	held   uint64 // of the system
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	return heap{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64() + s[3].Value.Uint64() + s[4].Value.Uint64()}
}

// quiet knows when it is quiet.
type quiet struct {
	last  uint64 // allocs when it looked last
	done  uint64 // allocs when memory was given back last
	looks int    // that found it quiet, one after the other
}

// look reports whether it is quiet, and memory is worth giving back.
func (q *quiet) look(h heap) bool {
	if q.looks++; h.allocs-q.last > quietMost {
		q.looks = 0
	}
	q.last = h.allocs
	return q.looks >= quietFor && h.allocs-q.done > worthwhile && h.held > h.live+min(h.live/8, worthwhile)+worthwhile/2
}
