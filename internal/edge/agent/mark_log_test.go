package agent

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/localmqtt"
)

// openMarked opens a collector on a disk, and returns the time of its one mark.
func openMarked(t *testing.T, d *memDisk) (c *collector, marked int) {
	t.Helper()
	s, _ := openTestSpool(t, d, 1<<20)
	require.OK(t, s.useKeys(spoolKeys{keys: [][]byte{[]byte("a key for the tests")}}))
	c = newCollector(openTimeline(s, processClock(), func() time.Time { return time.Time{} }), func() time.Duration { return 0 })
	log, marks := openMarkLog(d, s)
	c.markLog = log
	for _, m := range marks.All() {
		marked = int(m.Time)
	}
	return c, marked
}

const testDigest = 0x0123456789abcdef

// writeMarked writes the reading n, with a mark that says so.
func writeMarked(c *collector, n int) error {
	return c.write(batch{
		readings: []timedReading{{batchOf(n, 1)[0], c.timeline.clock().origin()}},
		marks:    []localmqtt.Mark{{Key: 1, Time: int64(n), Digest: testDigest}},
	})
}

// A mark without its reading would lose a message. A reading without its mark repeats one, which only a power cut may cause.
func TestMarksCountOnlyWithTheirReadings(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for last, finished := 1, false; !finished; last++ {
		d := newMemDisk()
		c, _ := openMarked(t, d)
		killedAt := d.ops + last
		d.fail = func(op int, _ string) error {
			if op >= killedAt {
				return errKilled
			}
			return nil
		}
		finished = writeMarked(c, 1) == nil && writeMarked(c, 2) == nil && writeMarked(c, 3) == nil
		d.fail = nil
		for _, after := range []*memDisk{d.crash(random), d} {
			next, marked := openMarked(t, after)
			spooled := len(numbers(t, next.timeline.spool))
			if marked > spooled || after == d && marked < spooled {
				t.Fatalf("killed at step %d, power cut %v: %d readings, and the mark of %d", last, after != d, spooled, marked)
			}
			put(t, next.timeline.spool, batchOf(10, 5))
			if _, again := openMarked(t, after); again != marked {
				t.Fatalf("killed at step %d: other readings change the mark from %d to %d", last, marked, again)
			}
		}
	}
}

func TestMarkLogIsSealedAndStaysSmall(t *testing.T) {
	d := newMemDisk()
	c, _ := openMarked(t, d)
	const count = 2 * marksSlack / 70
	for n := 1; n <= count; n++ {
		require.OK(t, writeMarked(c, n))
	}
	stored, err := readFile(d, marksFile, marksSlack+1000)
	if err != nil || bytes.Contains(stored, binary.BigEndian.AppendUint64(nil, testDigest)) {
		t.Errorf("the file is too large, or in the clear: %v", err)
	}
	if _, marked := openMarked(t, d); marked != count {
		t.Errorf("the mark is %d", marked)
	}
}

func TestUplinkGathersWhatSourcesHaveHurried(t *testing.T) {
	s, p := openTestSpool(t, newMemDisk(), 1<<20)
	hurried := false
	u := uplink{batch: func() time.Duration { return maxBuffered }, hurried: func() bool { return hurried }}
	f := &flow{uplink: newUplink(s, p, u), next: 1, caughtUp: time.Now()}
	put(t, s, batchOf(1, 1))
	if f.hold() > 0 {
		t.Error("a batch of the collector waits again")
	}
	hurried = true
	if f.hold() <= 0 {
		t.Error("each message is sent by itself")
	}
}
