//go:build linux

// Package machine simulates computers inside one testing/synctest bubble: their processes, clocks, disks and network.
// It knows nothing of KeepMQ. A program runs on it unchanged, because the simulator's build of Go
// sends sockets and writes to this package.
//
// That build runs one goroutine at a time, and switches only when one blocks. So neither this package
// nor its users need locks.
package machine

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"testing/synctest"
	"time"
)

// Available reports whether this is the simulator's build. Nothing else here works without it.
var Available bool

// goroutines is the runtime's side of a Process.
type goroutines interface {
	Enter()
	Stop()
	Continue()
	SetClock(offset int64)
}

// These are set in patched.go.
var (
	seedRuntime   func(uint64)
	newGoroutines func(*Process) goroutines
	current       func() *Process
)

// collectEvery is the time between two garbage collections.
const collectEvery = 20 * time.Second

// A Network is a set of machines that can reach each other.
type Network struct {
	machines map[string]*Machine // by address
	cuts     map[route]int       // how many faults cut each
	streams  []*stream
	settling sync.Mutex // one synctest.Wait at a time
}

// NewNetwork seeds the runtime and math/rand, and returns a network without machines. Call it once, in a bubble.
func NewNetwork(seed uint64) *Network {
	n := &Network{machines: map[string]*Machine{}, cuts: map[route]int{}}
	seeds := rand.NewPCG(seed, 0)
	collect := func() {
		n.settle()
		runtime.GC()
		seedRuntime(seeds.Uint64()) // the collector has used the scheduler an unknown number of times
	}
	collect()
	go func() {
		for range time.Tick(collectEvery) {
			collect()
		}
	}()
	return n
}

// settle waits until all other goroutines are blocked.
func (n *Network) settle() {
	n.settling.Lock()
	defer n.settling.Unlock()
	synctest.Wait()
}

// A Machine has an address, a disk and a clock.
type Machine struct {
	Address string
	Disk    *Disk

	network   *Network
	site      string
	clock     time.Duration
	processes []*Process
	listeners map[int]*listener // by port
	lastPort  int
	off       bool
}

// Add adds a machine, whose disk lies in the real folder dir. Machines on different sites are far apart.
func (n *Network) Add(address, site, dir string) *Machine {
	m := &Machine{Address: address, Disk: newDisk(dir), network: n, site: site, listeners: map[int]*listener{}, lastPort: 10000}
	n.machines[address] = m
	return m
}

// A Process is a function and all goroutines that descend from it.
type Process struct {
	// Interrupt cancels the function's context, as a signal would.
	Interrupt func()
	// Exited is closed when the function has returned, or the process was killed.
	Exited chan struct{}

	machine    *Machine
	goroutines goroutines
	sockets    []io.Closer
	dead       bool
}

// Start switches the machine on, and runs main in a new process.
func (m *Machine) Start(main func(context.Context)) *Process {
	m.off = false
	m.network.resumeStreams()
	p := &Process{machine: m, Exited: make(chan struct{})}
	p.goroutines = newGoroutines(p)
	p.goroutines.SetClock(int64(m.clock))
	m.processes = append(m.processes, p)

	ctx, cancel := context.WithCancel(context.Background())
	p.Interrupt = func() { p.spawn(cancel) }
	p.spawn(func() {
		main(ctx)
		newGoroutines(nil).Enter() // a goroutine that is stopped inside settle would block all others
		p.Kill()
	})
	return p
}

func (p *Process) spawn(f func()) {
	go func() {
		p.goroutines.Enter()
		f()
	}()
}

// Running reports whether the process has not exited. It may be frozen.
func (p *Process) Running() bool { return !p.dead }

// Kill ends the process: none of its goroutines ever runs again, and its sockets close.
// Its files stay open and locked until the machine has crashed.
func (p *Process) Kill() {
	p.machine.network.settle()
	p.end()
}

func (p *Process) end() {
	if p.dead {
		return
	}
	p.dead = true
	p.goroutines.Stop()
	for _, socket := range p.sockets {
		_ = socket.Close() // most are closed already
	}
	p.sockets = nil
	close(p.Exited)
}

// Freeze stops the process until thaw is called. The machine's clocks and network go on.
func (p *Process) Freeze() (thaw func()) {
	p.machine.network.settle()
	p.goroutines.Stop()
	return func() {
		if !p.dead {
			p.goroutines.Continue()
		}
	}
}

// SetClock sets how far the machine's wall clock is ahead. Its monotonic clock does not jump.
func (m *Machine) SetClock(ahead time.Duration) {
	m.clock = ahead
	for _, p := range m.processes {
		p.goroutines.SetClock(int64(ahead))
	}
}

// Crash kills all processes. Their peers see the connections end, and the disk keeps every write.
func (m *Machine) Crash() {
	m.killAll()
	m.Disk.Restore(m.Disk.Snapshot())
}

// CutPower switches the machine off. Its peers hear nothing until it is on again, and the disk loses unsynced writes.
func (m *Machine) CutPower() {
	m.killAll()
	m.off = true
	m.Disk.Restore(m.Disk.afterPowerCut())
}

func (m *Machine) killAll() {
	m.network.settle()
	for _, p := range m.processes {
		p.end()
	}
	m.processes = nil
}

func (m *Machine) socketAddress(port int) *net.TCPAddr {
	return &net.TCPAddr{IP: net.ParseIP(m.Address), Port: port}
}
