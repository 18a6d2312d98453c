package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/link"
)

// window is how many readings may be under way to the server at once. What is
// within the window behind the durable position may have been sent, also by a
// process that has crashed since: it is never dropped, and its numbers are
// never used again.
const window = 256

// segmentsAtLeast is into how many segments a full spool is divided. The
// oldest one is dropped as a whole.
const segmentsAtLeast = 16

const maxSegment = 1 << 20

// A spool keeps readings in order on disk until the server has them. While there is
// room it keeps them a week longer, in case the server is restored from a backup.
//
// Durability: append returns when its whole batch is synced, and only then can
// any of it be read; a crash loses at most the batch that the collector was
// gathering or writing. The folder is synced when a
// segment is made. Opening cuts off what a crash left half written.
//
// What cannot be kept, because the spool or the disk is full, is counted, and
// the count is a reading of its own as soon as one can be written.
type spool struct {
	disk         disk
	keys         spoolKeys // set before the first append
	limit        int64
	segmentLimit int64
	log          *slog.Logger
	wake         background.Signal        // told when there is something new to read
	protect      atomic.Pointer[position] // the durable position: see window
	gap          func(link.EdgeGap)       // told of each loss; may be nil
	cursors      [2]cursor                // of the one reader: new readings and backlog, the last used first
	delivered    deliveries               // likewise

	written atomic.Int64 // bytes since it was opened

	commit sync.Mutex // a committer's own: held by append over its I/O
	tail   file       // guarded by commit; nil: the next append makes a segment

	mu       sync.Mutex // guards the fields below
	segments []segment  // in order; append writes to the last
	doomed   []segment  // dropped; their files go when the loss is on disk
	next     uint64     // the number of the next reading
	losses   map[string]uint64
	rotate   bool // the last segment must not be written to any more
}

// A reading is what append keeps.
type reading struct {
	source  string
	payload []byte
	held    bool // its source still has it, so it is not lost if the disk refuses it
}

// openSpool opens a spool and the position of its uplink.
func openSpool(d disk, limit int64, log *slog.Logger) (*spool, position, error) {
	p, err := loadPosition(d)
	if err != nil {
		return nil, p, err
	}
	s := &spool{
		disk: d, limit: limit, segmentLimit: min(maxSegment, limit/segmentsAtLeast), log: log,
		wake: background.NewSignal(), next: p.Completed + 1, losses: map[string]uint64{},
	}
	if n := len(p.Received); n > 0 {
		s.next = p.Received[n-1] + 1
	}
	if p.Turn != nil {
		s.next = max(s.next, p.Turn.Head+1)
	}
	if err := s.recover(); err != nil {
		return nil, p, fmt.Errorf("open spool: %w", err)
	}
	s.protect.Store(&p)
	s.delivered = loadDeliveries(d)
	s.release(min(p.floor(), s.delivered.expired()))
	return s, p, nil
}

// recover finds the segments and cuts off what is not whole.
func (s *spool) recover() error {
	names, err := s.disk.List()
	if err != nil {
		return err
	}
	var firsts []uint64
	for _, name := range names {
		if n, ok := segmentFirst(name); ok {
			firsts = append(firsts, n)
		} else if strings.HasSuffix(name, newSuffix) {
			if err := s.disk.Remove(name); err != nil {
				return err
			}
		}
	}
	for i, first := range firsts {
		before := uint64(math.MaxUint64)
		if i+1 < len(firsts) {
			before = firsts[i+1]
		}
		if err := s.recoverSegment(first, before); err != nil {
			return err
		}
	}
	return nil
}

func (s *spool) recoverSegment(first, before uint64) error {
	g, torn, err := scanSegment(s.disk, first, before)
	if err != nil {
		return err
	}
	isLast := before == math.MaxUint64
	if !isLast && before > g.last+1 && torn {
		s.lose(lossDamaged, before-g.last-1)
	}
	s.next = max(s.next, g.last+1)
	if torn && isLast {
		// Should the bytes have been whole once, the server may know the
		// numbers that were in them.
		s.next += window
	}
	if g.empty() {
		return s.disk.Remove(g.name()) // append would make it again
	}
	if torn {
		s.log.Warn("spool: removed an incomplete record", "segment", g.name(), "bytes_kept", g.size)
		if err := cut(s.disk, g); err != nil {
			return err
		}
	}
	s.segments = append(s.segments, g)
	return nil
}

// cut makes the file as long as its segment.
func cut(d disk, g segment) error {
	f, err := d.Open(g.name(), os.O_RDWR)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(g.size), f.Sync(), f.Close())
}

// Why readings are lost.
const (
	lossFull     = "spool full"
	lossDisk     = "disk error"
	lossDamaged  = "spool damaged"
	lossRejected = "rejected by the server"
	lossRefused  = "the gateway may not publish for their device"
	lossUndated  = "the clock was not set"
	lossCut      = "power cut or crash"
)

// lose counts readings that are gone. The count is a reading of the next append.
func (s *spool) lose(reason string, n uint64) {
	now := time.Now().UTC()
	s.count(link.EdgeGap{From: now, To: now, Readings: int64(n), Reason: reason}, n)
}

// loseBatch counts readings that the disk has not taken. They may have waited in memory.
func (s *spool) loseBatch(now time.Time, readings []reading) {
	lost := slices.DeleteFunc(slices.Clone(readings), func(r reading) bool { return r.held })
	if len(lost) == 0 && len(readings) > 0 {
		return
	}
	readings = lost
	gap := link.EdgeGap{From: now.UTC(), To: now.UTC(), Readings: int64(len(readings)), Reason: lossDisk}
	if len(readings) > 0 {
		gap.From = timeOf(readings[0].payload)
	}
	s.count(gap, uint64(len(readings)))
}

func (s *spool) count(gap link.EdgeGap, n uint64) {
	if s.gap != nil {
		s.gap(gap)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.losses[gap.Reason] += n
}

// append makes the readings durable, together with an event for each reason
// for which readings have been lost. After an error the readings are lost and
// counted, unless they are held.
func (s *spool) append(now time.Time, readings []reading) error {
	s.commit.Lock()
	defer s.commit.Unlock()
	for _, r := range readings {
		if !storable(r.source, r.payload) {
			s.lose(lossDisk, uint64(len(readings)))
			return errs.E(errs.Invalid, "a reading of source %q cannot be stored: it has %d bytes", r.source, len(r.payload))
		}
	}
	if err := s.commitBatch(now, readings); err != nil {
		s.loseBatch(now, readings)
		return err
	}
	return nil
}

func (s *spool) commitBatch(now time.Time, readings []reading) error {
	size := int64(0)
	for _, r := range readings {
		size += int64(recordHead + recordFixed + len(r.source) + len(r.payload))
	}
	if s.keys.sealing() {
		size += int64(len(readings) * sealOverhead)
	}
	s.makeRoom(size)
	reported, doomed := s.unreported()
	batch := append(lossReadings(now, reported), readings...)
	if len(batch) == 0 {
		return nil
	}
	err := s.write(batch)
	if err != nil && s.releaseDelivered() { // on a full disk, delivered readings go first
		err = s.write(batch)
	}
	if err == nil {
		s.forget(reported)
	}
	// Not before the event of their loss is written, so that a crash hides
	// nothing; but on a full disk they may be what keeps it from being written.
	s.remove(doomed)
	if err != nil {
		return err
	}
	s.wake.Notify()
	return nil
}

// makeRoom drops segments until size bytes fit, and counts what is lost with them.
func (s *spool) makeRoom(size int64) {
	for {
		g, p, ok := s.evict(size)
		if !ok {
			return
		}
		if p.owes(g.first, g.last) > 0 {
			s.account(g, p)
		}
	}
}

// evict drops one segment if size bytes do not fit: a delivered one, or else the oldest.
// Readings that may be under way and the last segment stay, even a little above the limit.
func (s *spool) evict(size int64) (g segment, p position, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes()+size <= s.limit || len(s.segments) == 0 {
		return g, p, false
	}
	p = *s.protect.Load()
	closed := s.segments[:len(s.segments)-1]
	i := slices.IndexFunc(closed, func(g segment) bool { return p.owes(g.first, g.last) == 0 })
	if i < 0 {
		i = slices.IndexFunc(closed, func(g segment) bool { return min(g.last, p.reach()) < max(g.first, p.Completed+1) })
	}
	if i < 0 {
		return g, p, false
	}
	g = s.segments[i]
	s.doomed, s.segments = append(s.doomed, g), slices.Delete(s.segments, i, i+1)
	return g, p, true
}

func (s *spool) bytes() (n int64) {
	for _, g := range s.segments {
		n += g.size
	}
	return n
}

// unreported returns the losses that are not on disk yet, and the segments
// whose files can go then.
func (s *spool) unreported() (map[string]uint64, []segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	doomed := s.doomed
	s.doomed = nil
	return maps.Clone(s.losses), doomed
}

// forget is called when the losses are on disk as readings.
func (s *spool) forget(reported map[string]uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for reason, n := range reported {
		if s.losses[reason] -= n; s.losses[reason] == 0 {
			delete(s.losses, reason)
		}
	}
}

func (s *spool) remove(gone []segment) {
	for _, g := range gone {
		if err := ignoreMissing(s.disk.Remove(g.name())); err != nil {
			s.log.Warn("spool: cannot delete a finished segment", "segment", g.name(), "err", err)
		}
	}
}
