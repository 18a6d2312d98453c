//go:build linux && simulator

package machine

import (
	"net"
	"runtime"
	"syscall"
)

// This is the only file that names what the simulator's overlay adds to Go.
func init() {
	Available = true
	seedRuntime = runtime.SimSeed
	newGoroutines = func(p *Process) goroutines { return &runtime.SimProcess{Owner: p} }
	current = func() *Process { return runtime.SimCurrent().Owner.(*Process) }
	net.SimDial, net.SimListen = Dial, Listen
	syscall.SimCall = SystemCall
	for trap, hasBuffer := range ReplacedCalls {
		syscall.SimReplaced[trap], syscall.SimHasBuffer[trap] = true, hasBuffer
	}
}
