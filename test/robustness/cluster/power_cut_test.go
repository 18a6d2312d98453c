package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// makeLoopDisk puts the node's data folder on an ext4 file system of its own.
func (n *node) makeLoopDisk() {
	fixture.Run(n.t, "mkfs.ext4", "-q", "-E", "lazy_journal_init=1", filepath.Join(n.files, "disk"), "2G")
	n.mountLoopDisk()
	n.t.Cleanup(func() { _ = unix.Unmount(filepath.Dir(n.data), unix.MNT_DETACH) })
}

func (n *node) mountLoopDisk() {
	fixture.Run(n.t, "mount", "-o", "loop,noinit_itable,commit=600", filepath.Join(n.files, "disk"), filepath.Dir(n.data))
}

// dropUnsynced kills a frozen node, and leaves its loop disk as a power cut would.
func (n *node) dropUnsynced() {
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	disk := filepath.Dir(n.data)
	var own, outer unix.Stat_t
	require.OK(n.t, unix.Stat(disk, &own))
	require.OK(n.t, unix.Stat(filepath.Dir(disk), &outer))
	require.OK(n.t, expect(own.Dev != outer.Dev, "%s is not a disk of its own", disk))

	canary, err := os.CreateTemp(disk, "unsynced")
	require.OK(n.t, err)
	_, err = canary.WriteString("lost")
	require.OK(n.t, err)
	require.OK(n.t, unix.IoctlSetPointerInt(int(canary.Fd()), shutdown, withoutFlush))
	_ = canary.Close() // its file system is down
	n.kill()
	require.EventuallyOK(n.t, timeout, "the disk is unmounted", func() error { return unix.Unmount(disk, 0) })
	n.mountLoopDisk()
	left, _ := os.ReadFile(canary.Name()) // it may be gone
	require.OK(n.t, expect(len(left) == 0, "the power cut has kept an unsynced write"))
}

// A pacedFleet sends each number once, to the topic fed.
type pacedFleet struct {
	sent atomic.Int64

	mu      sync.Mutex // guards the fields below
	acked   []int64
	delayed int // acknowledgements that took long enough to have waited for others

	received map[string]bool   // by the back end
	byID     map[uint16]string // what each packet identifier has stood for
	reused   error
}

// receive is a back end with a persistent session. It reads until the connection ends.
func (f *pacedFleet) receive(c *conn) {
	defer c.Close()
	for {
		p, err := next[*mqtt.Publish](c)
		if err != nil {
			return
		}
		payload := string(p.Payload)
		f.mu.Lock()
		if before, used := f.byID[p.PacketID]; used && before != payload {
			f.reused = fmt.Errorf("packet identifier %d has stood for %s and for %s", p.PacketID, before, payload)
		}
		f.byID[p.PacketID] = payload
		// It is slow with some, so that a power cut finds them unacknowledged. Those count once they come again.
		taken := p.PacketID%10 != 0 || p.Dup
		f.received[payload] = f.received[payload] || taken
		f.mu.Unlock()
		if taken {
			c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		}
	}
}

// connectBackEnd returns a connection that receive is reading.
func (f *pacedFleet) connectBackEnd(s *site, reading *sync.WaitGroup) *conn {
	c := s.nodes[0].client(s.users[0].resuming("back-end"))
	if !c.resumed {
		require.OK(s.t, c.subscribe("fed", 1))
	}
	reading.Go(func() { f.receive(c) })
	return c
}

// checkReceived returns an error unless the back end has each acknowledged number.
func (f *pacedFleet) checkReceived() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, number := range f.acked {
		if !f.received[fmt.Sprint(number)] {
			return fmt.Errorf("%d was acknowledged, and the back end lacks it", number)
		}
	}
	return f.reused
}

// report sends a number every second, until the connection ends.
func (f *pacedFleet) report(ctx context.Context, c *conn, first time.Duration) {
	defer c.Close()
	for pause := first; sleep.For(ctx, pause); pause = time.Second {
		number, began := f.sent.Add(1), time.Now()
		if c.publish("fed", fmt.Sprint(number), false) != nil {
			return
		}
		f.mu.Lock()
		f.acked = append(f.acked, number)
		if time.Since(began) > 50*time.Millisecond {
			f.delayed++
		}
		f.mu.Unlock()
	}
}

// reportUntilPowerCut cuts the power of all nodes at once, after that many events.
func (f *pacedFleet) reportUntilPowerCut(s *site, events int64) {
	const devices = 40
	var reporting sync.WaitGroup
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	goal := f.sent.Load() + events
	f.connectBackEnd(s, &reporting)
	for i := range devices {
		c := s.nodes[i%len(s.nodes)].client(s.users[0].as(s.name()))
		reporting.Go(func() { f.report(ctx, c, time.Duration(i)*time.Second/devices) })
	}
	require.EventuallyOK(s.t, timeout, "the fleet has reported", func() error { return expect(f.sent.Load() >= goal, "%d events", f.sent.Load()) })
	for _, n := range s.nodes {
		n.freeze()
	}
	for _, n := range s.nodes {
		n.dropUnsynced()
	}
	stop()
	reporting.Wait()
}

// checkRecorded returns an error unless the history has each acknowledged number, and none twice.
func (f *pacedFleet) checkRecorded(n *node) error {
	values, err := n.fedValues(n.users[0].org)
	if err != nil {
		return err
	}
	for _, number := range f.acked {
		if !slices.Contains(values, fmt.Sprint(number)) {
			return fmt.Errorf("%d was acknowledged, and is not among the %d readings", number, len(values))
		}
	}
	distinct := slices.Compact(slices.Sorted(slices.Values(values)))
	return expect(len(distinct) == len(values), "%d readings, %d distinct", len(values), len(distinct))
}

// The first cut finds readings in the history's write buffer. The second comes after that has been committed, and its events removed.
func TestPowerCutKeepsPacedEvents(t *testing.T) {
	if _, err := os.Stat("/dev/loop-control"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and loop devices")
	}
	t.Parallel()
	for name, start := range map[string]func(*testing.T, options) *site{"one server": newServer, "three nodes": newIdleCluster} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, options{loopDisks: true, noProxy: true})
			s.nodes[0].keepmq("history", "set", "--topic", "fed", "--org", s.users[0].org)
			s.nodes[0].keepmq("history", "enable", "--org", s.users[0].org)
			fleet := pacedFleet{received: map[string]bool{}, byID: map[uint16]string{}}
			for _, events := range []int64{120, 300} {
				s.served(s.nodes...)
				fleet.reportUntilPowerCut(s, events)
				for _, n := range s.nodes {
					n.start()
				}
				require.EventuallyOK(t, timeout, "the history is complete", func() error { return fleet.checkRecorded(s.nodes[0]) })
			}
			s.served(s.nodes...)
			var reading sync.WaitGroup
			defer reading.Wait()
			defer fleet.connectBackEnd(s, &reading).Close()
			require.EventuallyOK(t, timeout, "the back end has every message", fleet.checkReceived)
			require.OK(t, expect(fleet.delayed > len(fleet.acked)/10, "only %d of %d events waited for a shared sync", fleet.delayed, len(fleet.acked)))
		})
	}
}
