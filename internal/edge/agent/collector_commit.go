package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/edge/localmqtt"
	"github.com/keepmq/keepmq/internal/edge/plant"
)

// writeRetryDelay is the pause after the disk has refused readings for which a source waits.
const writeRetryDelay = time.Second

// commits is the part of a collector's state that serves MQTT sources.
//
// A broker sends only a few messages ahead of their acknowledgements, so readings for which a source waits
// end the batch at once. If the disk refuses them, they are not lost like others: they are tried again
// while the source goes on waiting, and the broker queues what follows.
type commits struct {
	marks     map[uint64]localmqtt.Mark // of the readings that are not written yet, by key
	held      []timedReading            // that the disk has refused; they precede all that wait
	requested uint64                    // how many durable commits there have been
	fulfilled uint64                    // how many of them are on disk
	notBefore time.Time                 // of the next attempt for those
	hurried   time.Time                 // when one last ended a batch
}

// A batch is what the collector writes at once.
type batch struct {
	readings  []timedReading
	marks     []localmqtt.Mark
	latest    time.Time // when the last reading came
	requested uint64    // the commits that it fulfils
}

// commit is a plant.Commit.
func (c *collector) commit(ctx context.Context, events []plant.Event, marks []localmqtt.Mark, durable bool) error {
	var readings []timedReading
	for _, e := range events {
		taken := c.correctTimes(e)
		for _, r := range c.encode(e) {
			r.held = durable
			readings = append(readings, timedReading{r, taken.origin()})
		}
	}
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.addLocked(readings)
	for _, m := range marks {
		if _, known := c.marks[m.Key]; known || len(c.marks) < localmqtt.MaxMarks {
			c.marks[m.Key] = m
		}
	}
	if !durable {
		return nil
	}
	c.requested++
	ticket := c.requested
	c.changed.Broadcast()
	for c.fulfilled < ticket {
		if p := c.problem.Load(); p != nil && ctx.Err() != nil {
			return errors.New(p.Problem)
		}
		c.changed.Wait() // each attempt to write ends it
	}
	return nil
}

// awaitedLocked reports whether a source waits for the next write.
func (c *collector) awaitedLocked() bool { return c.requested > c.fulfilled }

// hurries reports whether sources have recently ended batches early, so that the uplink must do its own batching.
func (c *collector) hurries() bool {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	return time.Since(c.hurried) < 2*maxBuffered
}

// takeLocked returns all that is to be written.
func (c *collector) takeLocked() batch {
	b := batch{readings: append(c.held, c.waiting...), marks: slices.Collect(maps.Values(c.marks)), latest: c.latest, requested: c.requested}
	if c.awaitedLocked() {
		c.hurried = time.Now()
	}
	c.held, c.waiting, c.bytes = nil, nil, 0
	clear(c.marks)
	c.changed.Broadcast()
	return b
}

// write stores a batch. After an error, the readings that are not held are lost and counted.
func (c *collector) write(b batch) error {
	spool := c.timeline.spool
	if c.markLog != nil {
		c.markLog.prepare(spool.nextSeq()-1+uint64(len(b.readings)), b.marks)
	}
	var err error
	if len(b.readings) > 0 {
		err = c.timeline.append(b.readings)
	}
	if c.markLog != nil {
		c.markLog.finish(spool.nextSeq()-1, err == nil)
	}
	return err
}

// finish lets the sources of a batch go on, or else keeps its held readings for the next attempt.
func (c *collector) finish(b batch, stored bool) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	defer c.changed.Broadcast()
	if stored || c.closed { // nothing is acknowledged after that, so the broker still has it
		c.fulfilled = b.requested
		return
	}
	c.held = slices.DeleteFunc(b.readings, func(r timedReading) bool { return !r.held })
	c.notBefore = time.Now().Add(writeRetryDelay)
	for _, m := range b.marks {
		if _, newer := c.marks[m.Key]; !newer {
			c.marks[m.Key] = m
		}
	}
}
