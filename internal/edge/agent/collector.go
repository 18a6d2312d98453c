package agent

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/localmqtt"
	"github.com/keepmq/keepmq/internal/edge/plant"
)

const (
	// maxEvent keeps a reading well below a record's size, and a device's default byte rate.
	maxEvent = 32 << 10
	// maxWaiting is how many bytes of readings may wait for the disk. It is several thousand
	// small ones, so that a burst is taken faster than a broker's queue overflows.
	maxWaiting = 256 << 10
	// maxBuffered is how long a reading may wait in memory, however long a batch is.
	maxBuffered = 10 * time.Second
	// briefWait in memory is no longer than a slow sync, and so no reason to name a gap after a crash.
	briefWait = 100 * time.Millisecond
	// A batch is full at so many readings or bytes: a larger one would save little more.
	fullBatch      = 100
	fullBatchBytes = 64 << 10
	// stampedWithin is how long a driver may take between timestamping a value and handing it over.
	stampedWithin = time.Minute
)

// A collector writes readings to the spool in batches, each of which costs one sync. A batch is
// written when it is full, or one batch interval after the last reading of the previous batch. So a
// reading that follows a quiet period does not wait. Neither does a reading that must be acknowledged
// to a local broker: see commits.
type collector struct {
	timeline *timeline
	batch    func() time.Duration
	problem  atomic.Pointer[link.EdgeProblem] // nil unless the last write has failed
	markLog  *markLog                         // set before run; nil: marks are not stored

	changed *sync.Cond // its mutex guards the fields below
	waiting []timedReading
	bytes   int       // of waiting
	latest  time.Time // when the last of them came
	closed  bool
	commits

	origin  time.Time     // of the clock, when it was last read
	step    time.Duration // by which it was last set
	stepped time.Duration // the uptime then
}

func newCollector(t *timeline, batch func() time.Duration) *collector {
	return &collector{timeline: t, batch: batch, changed: sync.NewCond(new(sync.Mutex)), origin: t.clock().origin(),
		commits: commits{marks: map[uint64]localmqtt.Mark{}}}
}

// keep is a plant.Keep.
func (c *collector) keep(e plant.Event) {
	taken := c.correctTimes(e)
	c.add(taken, c.encode(e))
}

// correctTimes adjusts the times of an event to the current setting of the clock, and returns the current instant.
func (c *collector) correctTimes(e plant.Event) Instant {
	now, step := c.readClock()
	if step != 0 && !e.OwnClock {
		// A value may have got its time before the step. Of its two possible times, the nearer one is true.
		for name, f := range e.Fields {
			age := now.Wall.Sub(f.Time)
			if (age - step).Abs() < age.Abs() {
				f.Time = f.Time.Add(step)
				e.Fields[name] = f
			}
		}
	}
	return now
}

// readClock returns the current instant, and by how much the clock has just been set, or 0.
func (c *collector) readClock() (Instant, time.Duration) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	now := c.timeline.clock()
	if step := stepBetween(c.origin, now.origin()); step != 0 {
		c.origin, c.step, c.stepped = now.origin(), step, now.Uptime
	}
	if now.Uptime-c.stepped > stampedWithin {
		c.step = 0
	}
	return now, c.step
}

// encode returns the readings of an event. An event with many fields is split into several readings.
func (c *collector) encode(e plant.Event) (readings []reading) {
	payload, err := encodeEvent(e.Source, e.Fields)
	if err != nil {
		c.timeline.spool.log.Error("a reading cannot be encoded", "source", e.Source, "err", err)
		return nil
	}
	if e.OwnClock {
		payload = append(payload, ownClockMark...)
	}
	if len(payload) <= maxEvent {
		return []reading{{source: spoolSource(e.Device, e.Source), payload: payload}}
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(e.Fields)), (len(e.Fields)+1)/2) {
		half := e
		half.Fields = map[string]plant.Field{}
		for _, name := range names {
			half.Fields[name] = e.Fields[name]
		}
		readings = append(readings, c.encode(half)...)
	}
	return readings
}

// add queues readings once there is room. Their times follow the clock as it was set at the instant taken.
func (c *collector) add(taken Instant, readings []reading) {
	timed := make([]timedReading, len(readings))
	for i, r := range readings {
		timed[i] = timedReading{r, taken.origin()}
	}
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.addLocked(timed)
}

func (c *collector) addLocked(readings []timedReading) {
	if len(readings) == 0 {
		return
	}
	for c.bytes >= maxWaiting {
		c.changed.Wait()
	}
	for _, r := range readings {
		c.waiting = append(c.waiting, r)
		c.bytes += len(r.payload)
	}
	c.latest = time.Now()
	c.changed.Broadcast()
}

// await waits for something to write. more is false once the collector is closed and empty.
// awaited reports whether a source waits for the write.
func (c *collector) await() (more, awaited bool) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for len(c.waiting) == 0 && !c.awaitedLocked() && !c.closed {
		c.changed.Wait()
	}
	return len(c.waiting) > 0 || c.awaitedLocked() || len(c.marks) > 0, c.awaitedLocked()
}

// due returns when a batch is to be written. previous is the time of the last reading of the previous batch.
func (c *collector) due(previous time.Time) time.Time {
	return previous.Add(min(c.batch(), maxBuffered))
}

// take waits until the batch is due or full, and returns it.
func (c *collector) take(previous time.Time) batch {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for !c.closed && len(c.waiting) < fullBatch && c.bytes < fullBatchBytes {
		left := time.Until(c.due(previous)) // a new configuration may have changed it
		if c.awaitedLocked() {
			left = time.Until(c.notBefore)
		}
		if left <= 0 {
			break
		}
		timer := time.AfterFunc(left, c.wake)
		c.changed.Wait()
		timer.Stop()
	}
	return c.takeLocked()
}

func (c *collector) wake() {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.changed.Broadcast()
}

// close makes run return once it has written the waiting readings. Do not call keep afterwards.
func (c *collector) close() {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.closed = true
	c.changed.Broadcast()
}

// run writes until the collector is closed.
func (c *collector) run() {
	defer c.timeline.setBuffering(false)
	var previous time.Time
	for {
		more, awaited := c.await()
		if !more {
			break
		}
		if !awaited && time.Until(c.due(previous)) > briefWait {
			c.timeline.setBuffering(true)
		}
		b := c.take(previous)
		previous = b.latest
		err := c.write(b)
		if len(b.readings) > 0 {
			c.noteWrite(err)
		}
		c.finish(b, err == nil)
	}
	if c.markLog != nil {
		c.markLog.sync()
	}
}

// noteWrite reports when the disk begins or ceases to fail.
func (c *collector) noteWrite(err error) {
	log := c.timeline.spool.log
	failing := c.problem.Load() != nil
	if err != nil && !failing {
		c.problem.Store(&link.EdgeProblem{Source: "spool", Place: "this computer", Problem: "readings are lost: " + err.Error(), Since: time.Now().UTC()})
		log.Error("readings cannot be kept; they are lost and counted until this changes", "err", err)
	}
	if err == nil && failing {
		log.Info("readings are kept again")
		c.problem.Store(nil)
	}
}
