// This file joins package runtime in the simulator's build. See ../overlay_test.go.

package runtime

import (
	"internal/abi"
	"unsafe"
)

// A SimProcess is a set of goroutines that share a wall clock, and that stop and continue together.
// A goroutine belongs to the process of the one that started it.
type SimProcess struct {
	Owner       any
	ClockOffset int64 // in nanoseconds

	stopped bool
	held    gQueue // goroutines that were woken while it was stopped
}

// SimCurrent returns the caller's process, or nil.
//
//go:nosplit
func SimCurrent() *SimProcess { return getg().process }

// Enter moves the caller into the process, and waits while that is stopped.
func (p *SimProcess) Enter() {
	gp := getg()
	gp.process = p
	if p != nil && p.stopped {
		p.held.pushBack(gp)
		gopark(nil, nil, waitReasonSleep, traceBlockSleep, 1)
	}
}

// Stop keeps the goroutines of the process from waking. They must all be blocked.
func (p *SimProcess) Stop() { p.stopped = true }

// Continue undoes Stop.
func (p *SimProcess) Continue() {
	p.stopped = false
	for !p.held.empty() {
		goready(p.held.pop(), 1)
	}
}

// SetClock sets how far the wall clock of the process is ahead.
func (p *SimProcess) SetClock(offset int64) { p.ClockOffset = offset }

// simHold takes a goroutine that is being woken, if its process is stopped.
func simHold(gp *g) bool {
	if gp.process == nil || !gp.process.stopped {
		return false
	}
	gp.process.held.pushBack(gp)
	return true
}

// simNow returns the caller's wall clock and the bubble's monotonic one.
func simNow() (sec int64, nsec int32, mono int64) {
	gp := getg()
	wall := gp.bubble.now
	if gp.process != nil {
		wall += gp.process.ClockOffset
	}
	return wall / 1e9, int32(wall % 1e9), gp.bubble.now
}

var simState uint64

// SimSeed seeds the scheduler, select, the order of timers and maps, and the functions of math/rand.
func SimSeed(seed uint64) {
	simState = seed
	getg().m.p.ptr().schedtick = 1
}

// simRand is SplitMix64.
//
//go:nosplit
func simRand() uint64 {
	simState += 0x9e3779b97f4a7c15
	z := simState
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// Addresses differ from run to run, and would decide the order of a map whose keys are pointers. So such a key is
// hashed by its serial number. This table, with linear probing, has the numbers. It also keeps the objects alive,
// so that no address is used twice.
const simTableSize = 1 << 22

var (
	simPointers [simTableSize]unsafe.Pointer
	simSerials  [simTableSize]uint32
	simSerial   uint32
)

func simIsPointer(t *_type) bool { return t.Kind() == abi.Pointer || t.Kind() == abi.Chan }

// simHashPointer hashes the pointer at key.
func simHashPointer(key unsafe.Pointer, seed uintptr) uintptr {
	p := *(*unsafe.Pointer)(key)
	if spanOfHeap(uintptr(p)) == nil { // a global has a fixed address, and a variable on a stack is rarely a key
		return memhash64(key, seed)
	}
	i := memhash64(key, 0) % simTableSize
	for simPointers[i] != nil && simPointers[i] != p {
		i = (i + 1) % simTableSize
	}
	if simPointers[i] == nil {
		simSerial++
		if simSerial == simTableSize {
			throw("simulator: too many pointers were keys of maps")
		}
		simPointers[i], simSerials[i] = p, simSerial
	}
	return memhash32(unsafe.Pointer(&simSerials[i]), seed)
}

// simHashKey replaces the hash function of every map.
//
//go:linkname simHashKey internal/runtime/maps.simHashKey
func simHashKey(t *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	if simIsPointer(t.Key) {
		return simHashPointer(key, seed)
	}
	return t.Hasher(key, seed)
}
