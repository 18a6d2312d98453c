package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/base/require"
)

const (
	roundTrip = 80 * time.Millisecond
	wanMTU    = 9000
)

// A wan is two network namespaces, and a slow link that is their only way out. It passes
// IP packets between TUN devices, since not every kernel has netem.
type wan struct {
	east, west *namespace
	down       atomic.Bool // it drops all packets
}

// A namespace is the network of one region.
type namespace struct {
	host        string
	handle, tun *os.File
}

func newWAN(t *testing.T) *wan {
	if os.Geteuid() != 0 {
		t.Skip("only root can make network namespaces")
	}
	w := &wan{east: newNamespace(t, "192.0.2.1"), west: newNamespace(t, "192.0.2.2")}
	go w.carry(w.east.tun, w.west.tun)
	go w.carry(w.west.tun, w.east.tun)
	return w
}

// carry delays the packets of one direction until from is closed.
func (w *wan) carry(from, to *os.File) {
	type packet struct {
		data []byte
		due  time.Time
	}
	flight := make(chan packet, 1<<14)
	defer close(flight)
	go func() {
		for p := range flight {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // TCP repeats it
		}
	}()
	for buffer := make([]byte, wanMTU); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if !w.down.Load() {
			flight <- packet{slices.Clone(buffer[:n]), time.Now().Add(roundTrip / 2)}
		}
	}
}

func newNamespace(t *testing.T, host string) *namespace {
	ns := &namespace{host: host}
	require.OK(t, onOtherNetwork(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, ns.setUp))
	t.Cleanup(func() { require.OK(t, errors.Join(ns.tun.Close(), ns.handle.Close())) })
	return ns
}

// setUp gives the calling thread's namespace its devices.
func (ns *namespace) setUp() (err error) {
	if ns.handle, err = os.Open("/proc/thread-self/ns/net"); err != nil {
		return err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	request, _ := unix.NewIfreq("wan") // fails only for long names
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return err
	}
	ns.tun = os.NewFile(uintptr(fd), "wan")
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(fmt.Sprintf("link set lo up\naddress add %s/24 dev wan\nlink set wan mtu %d txqueuelen 10000 up\n", ns.host, wanMTU))
	out, err := ip.CombinedOutput()
	return expect(err == nil, "ip: %v: %s", err, out)
}

// inside runs do so that its sockets and processes are in the namespace. A nil namespace is the test's own.
func (ns *namespace) inside(do func() error) error {
	if ns == nil {
		return do()
	}
	return onOtherNetwork(func() error { return unix.Setns(int(ns.handle.Fd()), unix.CLONE_NEWNET) }, do)
}

// onOtherNetwork runs enter and do on one thread, and then takes that back to its namespace.
func onOtherNetwork(enter, do func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	if err := enter(); err != nil {
		return err
	}
	err = do()
	return errors.Join(err, unix.Setns(int(own.Fd()), unix.CLONE_NEWNET))
}

// dial connects a client in the namespace.
func (ns *namespace) dial(ctx context.Context, network, address string) (nc net.Conn, err error) {
	err = ns.inside(func() error {
		nc, err = dialer(timeout).DialContext(ctx, network, address)
		return err
	})
	return nc, err
}
