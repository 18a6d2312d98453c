// This file joins package syscall in the simulator's build. See ../overlay_test.go.

package syscall

import (
	"runtime"
	"unsafe"
)

var (
	// SimCall replaces the system calls of simulated processes that SimReplaced lists.
	SimCall func(trap uintptr, args [4]uintptr, buffer unsafe.Pointer) (uintptr, Errno)
	// SimHasBuffer lists those whose second argument is a pointer.
	SimReplaced, SimHasBuffer [512]bool
)

//go:nosplit
func simReplaces(trap uintptr) bool {
	return trap < uintptr(len(SimReplaced)) && SimReplaced[trap] && runtime.SimCurrent() != nil
}

// simCall makes the buffer a pointer again before the stack, on which it may lie, can move.
//
//go:nosplit
func simCall(trap, a1, a2, a3, a4 uintptr) (r1, r2 uintptr, err Errno) {
	var buffer unsafe.Pointer
	if SimHasBuffer[trap] {
		buffer = unsafe.Pointer(a2)
	}
	r1, err = SimCall(trap, [4]uintptr{a1, a2, a3, a4}, buffer)
	if err != 0 {
		r1 = ^uintptr(0)
	}
	return r1, 0, err
}
