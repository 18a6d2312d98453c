package agent

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plant"
)

const weekend = 60 * time.Hour

// A computer has a spool, a timeline, and a clock that the test moves.
type computer struct {
	*testing.T
	disk      *memDisk
	timeline  *timeline
	collector *collector

	now, booted time.Time // true times
	wrongBy     time.Duration
	synced      bool
	taken       []time.Time
	gaps        []link.EdgeGap
}

var certified = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)

func (c *computer) clock() Instant {
	return Instant{Wall: c.now.Add(c.wrongBy), Uptime: c.now.Sub(c.booted), Boot: c.booted.String(), Synced: c.synced}
}

// restart is the agent after a crash.
func (c *computer) restart() {
	c.disk = c.disk.crash(rand.New(rand.NewPCG(1, 1))) //nolint:gosec // it must be repeatable
	s, _ := openTestSpool(c.T, c.disk, 1<<20)
	s.gap = func(g link.EdgeGap) { c.gaps = append(c.gaps, g) }
	c.timeline = openTimeline(s, c.clock, func() time.Time { return certified })
	c.collector = newCollector(c.timeline, func() time.Duration { return 0 })
}

// do takes one step of a story.
func (c *computer) do(step string) {
	switch step {
	case "weekend", "reboot":
		c.now = c.now.Add(map[string]time.Duration{"weekend": weekend, "reboot": time.Minute}[step])
		c.booted, c.synced = c.now, false
		c.restart()
	case "restart":
		c.restart()
	case "1970":
		c.wrongBy = time.Unix(0, 0).Sub(c.now)
	case "resumed":
		c.wrongBy -= weekend
	case "ahead":
		c.wrongBy = 2 * time.Hour
	case "behind":
		c.wrongBy = -2 * time.Hour
	case "minutes-ahead":
		c.wrongBy = 5 * time.Minute
	case "years-ahead":
		c.wrongBy = 10 * 365 * 24 * time.Hour
	case "wait":
		c.now = c.now.Add(clockGrace)
	case "set", "ntp":
		c.wrongBy, c.synced = 0, step == "ntp"
	case "read":
		c.do("buffer")
		batch := c.collector.take(time.Time{}).readings
		require.OK(c, c.timeline.append(batch))
	case "buffer", "own-clock", "read-while-set":
		c.buffer(step)
	default:
		c.connect(step)
	}
}

func (c *computer) buffer(step string) {
	c.now = c.now.Add(2 * stampedWithin)
	at := c.clock().Wall
	switch step {
	case "own-clock":
		at = c.now
	case "read-while-set":
		c.wrongBy = 0
	}
	c.collector.keep(plant.Event{Source: "m", OwnClock: step == "own-clock", Fields: map[string]plant.Field{"v": {Value: 1.5, Time: at}}})
	c.taken = append(c.taken, c.now)
}

func (c *computer) connect(step string) {
	serverTime, ok := map[string]time.Time{
		"connect":      c.now,
		"late-connack": c.now.Add(-20 * time.Second),
		"old-server":   {},
		"slow-server":  c.now.Add(-time.Hour),
		"fast-server":  c.now.Add(time.Hour),
	}[step]
	if _, err := c.timeline.settle(serverTime); err != nil || !ok {
		c.Fatalf("%s: %v", step, err)
	}
}

// outcomes says for each reading whether it is sent with its true time, lies in a gap, or waits.
func (c *computer) outcomes() string {
	var all []string
	inGaps := int64(0)
	err := c.timeline.spool.each(1, math.MaxUint64, func(r record) {
		if r.source == sourceDropped {
			return
		}
		taken := c.taken[len(all)]
		payload, err := c.timeline.payloadOf(r)
		switch {
		case errors.Is(err, errUnsettled):
			all = append(all, "waits")
		case payload == nil && len(c.gaps) == 1 && taken.After(c.gaps[0].From) && taken.Before(c.gaps[0].To):
			all = append(all, "gap")
			inGaps++
		case string(payload) == fmt.Sprintf(`{"source":"m","time":%q,"v":1.5}`, formatTime(taken)):
			all = append(all, "true")
		default:
			all = append(all, string(payload))
		}
	})
	if err != nil || len(c.gaps) > 0 && c.gaps[0].Readings != inGaps {
		c.Errorf("gaps %+v: %v", c.gaps, err)
	}
	return strings.Join(all, " ")
}

func TestReadingsGetTheirTrueTimes(t *testing.T) {
	for _, story := range []struct{ name, steps, want string }{
		{"the clock is set", "1970 read read set read connect", "true true true"},
		{"it is set back", "ahead read set read connect", "true true"},
		{"the agent restarts meanwhile", "1970 read set restart read connect", "true true"},
		{"a reading waits in memory", "1970 buffer set connect read", "true true"},
		{"a poll is under way", "1970 read read-while-set read connect", "true true true"},
		{"it is set before a reboot", "1970 read set read weekend connect", "true true"},
		{"it is never set", "read weekend 1970 read weekend 1970 read weekend 1970 read set connect restart connect", "true gap gap true"},
		{"a machine has its own clock", "1970 own-clock read weekend 1970 own-clock read set connect", "true gap true true"},
		{"the server answers before NTP", "read connect weekend resumed read connect read ntp read", "true true true true"},
		{"a resumed clock is never set", "read connect weekend resumed read weekend resumed read connect", "true gap true"},
		{"NTP is quicker than the agent", "read connect weekend resumed connect set read reboot ntp read weekend connect", "true true true"},
		{"a battery and no NTP", "read weekend read reboot read weekend read connect", "true true true true"},
		{"the battery dies", "read weekend read weekend resumed read connect", "true true true"},
		{"a right clock is set wrongly", "read connect resumed read", "true waits"},
		{"and then corrected by the server", "read connect resumed read connect", "true true"},
		{"the server's clock is not set", "ntp read slow-server read", "true true"},
		{"the server's clock goes back", "connect read slow-server", "true"},
		{"and is then set", "slow-server wait connect read", "true"},
		{"the server's answer is delayed", "read late-connack read", "true true"},
		{"it is always ahead", "ahead read read connect read", "true true true"},
		{"it is some minutes ahead", "minutes-ahead read connect read", "true true"},
		{"it is ahead, and the agent crashes", "ahead connect read restart read connect restart read connect", "true true true"},
		{"it is ahead over reboots", "ahead connect read reboot read weekend read connect", "true true true"},
		{"it is ahead before the first connection", "ahead read reboot read connect", "true true"},
		{"it is ahead after each boot, until NTP answers", "ntp read connect reboot ahead read reboot read ntp connect", "true true true"},
		{"it is ahead, until NTP is quicker than the agent", "ahead connect read reboot read reboot ntp connect", "true true"},
		{"it is behind over reboots", "behind connect read reboot read weekend read reboot read connect", "true true true true"},
		{"it is behind, and set by hand for one boot", "behind connect read weekend read set read weekend behind connect", "true true true"},
		{"it jumps ahead", "connect read ahead read connect", "true true"},
		{"it jumps ahead before a reboot", "connect read ahead read reboot read connect", "true true true"},
		{"it jumps back before a reboot", "connect read behind read weekend read connect", "true true true"},
		{"it jumps ahead in the last reboot", "connect read reboot read reboot years-ahead read connect", "true true true"},
		{"one boot has no clock", "behind connect read weekend 1970 read weekend behind read connect", "true gap true"},
		{"NTP outweighs the server", "ntp read fast-server read", "true true"},
		{"the server tells no time", "1970 read set old-server", "true"},
	} {
		t.Run(story.name, func(t *testing.T) {
			c := &computer{T: t, disk: newMemDisk(), now: certified.Add(weekend)}
			c.do("weekend")
			for step := range strings.FieldsSeq(story.steps) {
				c.do(step)
			}
			if got := c.outcomes(); got != story.want {
				t.Errorf("%s: %s, want %s", story.steps, got, story.want)
			}
		})
	}
}

func TestWrongClockIsAProblemUntilItIsSet(t *testing.T) {
	c := &computer{T: t, disk: newMemDisk(), now: certified, wrongBy: -5 * time.Minute}
	c.do("weekend")
	check, err := c.timeline.settle(c.now)
	if _, wrong := check.problem(c.clock()); err != nil || wrong {
		t.Errorf("NTP has had no time yet: %v", err)
	}
	c.now = c.now.Add(clockGrace)
	if p, _ := check.problem(c.clock()); !strings.Contains(p.Problem, "5m0s behind") {
		t.Errorf("%+v", p)
	}
	c.do("set")
	if p, wrong := check.problem(c.clock()); wrong {
		t.Errorf("%+v", p)
	}
}

func TestSystemClockHasOneOrigin(t *testing.T) {
	before, after := systemClock()(), systemClock()()
	if before.Boot == "" || stepBetween(before.origin(), after.origin()) != 0 || time.Since(after.Wall).Abs() > time.Minute {
		t.Errorf("%+v, then %+v", before, after)
	}
}

func TestClockAheadSaysWhichTimeReadingsGet(t *testing.T) {
	for _, row := range []struct {
		lead   time.Duration
		synced bool
		want   string
	}{
		{time.Hour, false, "1h0m0s ahead of the server's, so readings get the server's time"},
		{45 * time.Second, false, "readings have its time"},
		{5 * time.Minute, true, "readings have its time"},
		{time.Hour, true, "a backlog loses its times"},
	} {
		c := &computer{T: t, disk: newMemDisk(), now: certified, wrongBy: row.lead}
		c.do("weekend")
		c.do("wait")
		c.synced = row.synced
		check, err := c.timeline.settle(c.now)
		require.OK(t, err)
		if p, _ := check.problem(c.clock()); !strings.Contains(p.Problem, row.want) {
			t.Errorf("%v ahead: got %q, want %q", row.lead, p.Problem, row.want)
		}
	}
}

// The server's clock may be the wrong one, and be set while the connection lasts.
func TestServerThatIsBehindIsAskedAgain(t *testing.T) {
	c := &computer{T: t, disk: newMemDisk(), now: certified}
	c.do("weekend")
	c.do("read")
	for i, story := range []struct {
		steps string
		asks  bool
	}{
		{"slow-server", false},
		{"wait", true},
		{"slow-server wait", false}, // the pause doubles
		{"wait", true},
		{"connect wait wait wait wait wait", false},
	} {
		for step := range strings.FieldsSeq(story.steps) {
			c.do(step)
		}
		_, err := c.timeline.payloadOf(record{seq: 1})
		if asks := errors.Is(err, errUnsettled); asks != story.asks {
			t.Errorf("%d, after %s: asks for a new connection: %v, want %v", i, story.steps, asks, story.asks)
		}
	}
}
