package main

import (
	"os"
	"syscall"
)

var (
	realClock uintptr // clock_gettime in the vDSO
	offset    *byte   // an int64 of seconds, which the test changes
)

// shiftClock makes the runtime read the time through a wrapper. An overlay of package
// time would be simpler, but would recompile every package.
func shiftClock()

func init() {
	f, err := os.Open(os.Getenv("CLOCK_FILE"))
	if err != nil {
		panic(err)
	}
	shared, err := syscall.Mmap(int(f.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	offset = &shared[0]
	shiftClock()
}
