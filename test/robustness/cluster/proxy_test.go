package cluster

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A route is one direction between two nodes.
type route struct{ from, to *node }

// A proxy carries all traffic between the nodes of one cluster.
type proxy struct {
	tasks sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	nodes  []*node
	cuts   map[route]chan struct{} // closed when the route heals
	delay  time.Duration
	opened map[*net.TCPConn]bool
}

// add returns the address at which other nodes reach n.
func (p *proxy) add(t *testing.T, n *node) string {
	ln, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.OK(t, err)
	t.Cleanup(func() { ln.Close() })
	p.change(func() { p.nodes = append(p.nodes, n) })
	p.tasks.Go(func() {
		for {
			in, err := ln.AcceptTCP()
			if err != nil {
				return
			}
			p.tasks.Go(func() { p.carry(in, n) })
		}
	})
	return ln.Addr().String()
}

func (p *proxy) change(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

func (p *proxy) carry(in *net.TCPConn, to *node) {
	defer in.Close()
	out, err := net.Dial("tcp", to.listen)
	if err != nil {
		return
	}
	defer out.Close()
	from := p.caller(in)
	if from == nil { // it has hung up
		return
	}
	p.change(func() { p.opened[in] = true })
	defer p.change(func() { delete(p.opened, in) })
	p.tasks.Go(func() { p.copy(route{to, from}, out, in) })
	p.copy(route{from, to}, in, out)
}

// copy holds back data and the end of the stream while r is cut. That is how lost
// packets look through TCP.
func (p *proxy) copy(r route, from, to net.Conn) {
	defer to.Close()
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		p.mu.Lock()
		healed, delay := p.cuts[r], p.delay
		p.mu.Unlock()
		if healed != nil {
			<-healed
		}
		if delay > 0 {
			time.Sleep(rand.N(delay))
		}
		if _, failed := to.Write(buffer[:n]); err != nil || failed != nil {
			return
		}
	}
}

// cut silently stops what one node sends to another.
func (p *proxy) cut(from, to *node) {
	p.change(func() {
		if r := (route{from, to}); p.cuts[r] == nil {
			p.cuts[r] = make(chan struct{})
		}
	})
}

// slow delays every piece of data by up to d.
func (p *proxy) slow(d time.Duration) { p.change(func() { p.delay = d }) }

// reset aborts all connections.
func (p *proxy) reset() {
	p.change(func() {
		for nc := range p.opened {
			_ = nc.SetLinger(0)
			nc.Close()
		}
	})
}

func (p *proxy) heal() {
	p.change(func() {
		for _, healed := range p.cuts {
			close(healed)
		}
		clear(p.cuts)
		p.delay = 0
	})
}

// caller returns the node whose process has the other end of nc. TLS hides its identity.
func (p *proxy) caller(nc net.Conn) *node {
	var nodes []*node
	p.change(func() { nodes = p.nodes })
	want := fmt.Sprintf("socket:[%d]", peerInode(nc))
	for _, n := range nodes {
		dir := fmt.Sprintf("/proc/%d/fd/", n.pid.Load())
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			if target, _ := os.Readlink(dir + f.Name()); target == want {
				return n
			}
		}
	}
	return nil
}

// peerInode returns the inode of the other end of a loopback connection, or 0. See
// sock_diag(7); /proc/net/tcp is too slow beside tests with many connections.
func peerInode(nc net.Conn) uint32 {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		panic(err)
	}
	defer unix.Close(fd)
	const size = 72 // nlmsghdr and inet_diag_req_v2
	b := make([]byte, 1024)
	_, _ = binary.Encode(b, binary.NativeEndian, unix.NlMsghdr{Len: size, Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST})
	b[16], b[17] = unix.AF_INET, unix.IPPROTO_TCP
	for i, a := range []*net.TCPAddr{nc.RemoteAddr().(*net.TCPAddr), nc.LocalAddr().(*net.TCPAddr)} {
		binary.BigEndian.PutUint16(b[24+2*i:], uint16(a.Port))
		copy(b[28+16*i:], a.IP.To4())
	}
	binary.NativeEndian.PutUint64(b[64:], math.MaxUint64) // no cookie
	if _, err = unix.Write(fd, b[:size]); err == nil {
		_, err = unix.Read(fd, b)
	}
	if err != nil || binary.NativeEndian.Uint16(b[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return 0
	}
	return binary.NativeEndian.Uint32(b[84:]) // idiag_inode
}
