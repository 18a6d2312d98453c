package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"
)

const (
	timelineFile = "clock.json"
	maxTimeline  = 16 << 20
	// resumeMargin is how far from its last reading a computer without a battery resumes its clock after a boot.
	resumeMargin = time.Hour
)

// A timeline gives spooled readings their true times, whatever the wall clock said when they were taken.
//
// Readings are spooled at once, with the wall clock's time. The timeline divides their numbers into
// periods, in each of which that clock was neither set nor restarted. A period has one origin: the wall
// time minus the uptime. All periods of a boot have the same true origin, so knowing the true time at
// any moment of a boot settles the error of all its periods. For example:
//
//	readings  boot  origin            true origin   outcome
//	1-19      A     1970-01-01 00:00  unknown       a gap: the power failed before the clock was set
//	20-39     B     1970-01-01 00:00  Monday 06:00  shifted by the difference
//	40-       B     Monday 06:00      Monday 06:00  unchanged
//
// The invariants:
//   - A period is on disk before its first reading is.
//   - A reading is sent only once its period is settled, and a settled period never changes. So a
//     reading that is sent again has the same time.
//   - Each connection to the server settles all periods; see timeline_settle.go.
type timeline struct {
	spool *spool
	clock Clock
	floor func() time.Time // a time that has surely passed

	mu sync.Mutex // guards the fields below, and is held while readings get their numbers
	timelineState
	dirty bool  // the file is out of date
	last  stamp // of the last reading before this process
	// While the server's clock is behind, these are the uptimes at which that was first seen, and at which the server
	// is asked again. Otherwise they are 0.
	behindSince, askAgainAt time.Duration
}

// timelineState is the content of the timeline's file, which lies in the spool.
type timelineState struct {
	Periods []period `json:"periods"` // oldest first
	// Resumes says that this computer has been seen to go on from its last time after a boot, as a Raspberry Pi does.
	Resumes bool `json:"resumes,omitempty"`
	// Buffering says that readings may be waiting in memory. An orderly stop clears it.
	Buffering bool `json:"buffering,omitempty"`
	// Cuts are the last readings before each crash or power cut whose gap is not reported yet.
	Cuts []stamp `json:"cuts,omitempty"`
}

// A stamp is the number of a reading, and its time by the wall clock.
type stamp struct {
	Seq  uint64    `json:"seq"`
	Time time.Time `json:"time"`
}

// A period is the readings from First up to the next period.
type period struct {
	First  uint64    `json:"first"`
	Boot   string    `json:"boot"`
	Origin time.Time `json:"origin"`
	After  stamp     `json:"after,omitzero"`  // the reading before it, if it is the first period of its boot
	Floor  time.Time `json:"floor"`           // had surely passed when it began
	Unset  bool      `json:"unset,omitempty"` // the clock was before Floor

	Settled bool          `json:"settled,omitempty"`
	Shift   time.Duration `json:"shift,omitempty"`   // from the wall clock to the true time
	Undated bool          `json:"undated,omitempty"` // the true time cannot be known
}

// trueOrigin returns when the computer really started. The period must be dated.
func (p period) trueOrigin() time.Time { return p.Origin.Add(p.Shift) }

// isDated reports whether the true times of the period's readings are known.
func (p period) isDated() bool { return p.Settled && !p.Undated }

// mayHaveResumed reports whether the clock went on from about the last reading before the boot.
// Either the reboot was quick, or the clock stood still while the computer was off.
func (p period) mayHaveResumed() bool {
	return !p.Unset && p.Origin.Before(p.After.Time.Add(resumeMargin))
}

// openTimeline reads the timeline of a spool, whose keys must be set and whose uplink must not run yet.
func openTimeline(s *spool, clock Clock, floor func() time.Time) *timeline {
	t := &timeline{spool: s, clock: clock, floor: floor, last: s.lastStamp()}
	if err := t.load(); err != nil {
		s.log.Error("spool: the record of the clock cannot be read; waiting readings are sent with the times they have", "file", timelineFile, "err", err)
		t.timelineState = timelineState{}
	}
	for i := range t.Periods { // numbers are used again if the spool has lost its end
		t.Periods[i].First = min(t.Periods[i].First, s.nextSeq())
	}
	if t.Buffering && t.last.Seq > 0 {
		t.Cuts = append(t.Cuts, t.last)
		t.dirty = true
	}
	t.Buffering = false
	return t
}

func (t *timeline) load() error {
	b, err := readFile(t.spool.disk, timelineFile, maxTimeline)
	if err != nil {
		return ignoreMissing(err)
	}
	return json.Unmarshal(b, &t.timelineState)
}

func (t *timeline) saveLocked() error {
	if !t.dirty {
		return nil
	}
	b, err := json.Marshal(t.timelineState)
	if err != nil {
		return err
	}
	err = writeAtomic(t.spool.disk, timelineFile, b)
	if err != nil && t.spool.releaseDelivered() { // the disk may be full
		err = writeAtomic(t.spool.disk, timelineFile, b)
	}
	t.dirty = err != nil
	return err
}

// setBuffering records whether a crash could lose readings that wait in memory.
func (t *timeline) setBuffering(buffering bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Buffering != buffering {
		t.Buffering, t.dirty = buffering, true
		_ = t.saveLocked() // append tries again, and reports the failure
	}
}

// observeLocked reads the clock, and makes sure that the last period matches it.
func (t *timeline) observeLocked() Instant {
	now := t.clock()
	n := len(t.Periods)
	switch {
	case n == 0 || t.Periods[n-1].Boot != now.Boot:
		t.beginLocked(now, t.last)
	case stepBetween(t.Periods[n-1].Origin, now.origin()) != 0:
		t.spool.log.Info("the clock was set", "by", stepBetween(t.Periods[n-1].Origin, now.origin()))
		t.beginLocked(now, stamp{})
	}
	current := t.currentLocked()
	if now.Synced && !current.Unset && !current.Settled {
		t.settleBootLocked(now.Boot, current.Origin)
	}
	return now
}

func (t *timeline) beginLocked(now Instant, after stamp) {
	floor := t.floor()
	p := period{First: t.spool.nextSeq(), Boot: now.Boot, Origin: now.origin(), After: after, Floor: floor, Unset: now.Wall.Before(floor)}
	t.Periods = append(t.Periods, p)
	t.dirty = true
}

func (t *timeline) currentLocked() period { return t.Periods[len(t.Periods)-1] }

// A timedReading is a reading with the origin of the clock that gave it its time.
type timedReading struct {
	reading
	origin time.Time
}

// append writes readings of this boot to the spool. After an error they are lost and counted.
func (t *timeline) append(batch []timedReading) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.observeLocked()
	readings := make([]reading, len(batch))
	for i, r := range batch { // the clock may have been set while they waited
		readings[i] = r.reading
		readings[i].payload = shiftTime(r.payload, stepBetween(r.origin, now.origin()))
	}
	if err := t.saveLocked(); err != nil {
		t.spool.loseBatch(now.Wall, readings)
		return fmt.Errorf("record the state of the clock: %w", err)
	}
	return t.spool.append(now.Wall, readings)
}

// periodOfLocked returns the period of a reading. Readings of an agent without a timeline keep their times.
func (t *timeline) periodOfLocked(seq uint64) period {
	i := sort.Search(len(t.Periods), func(i int) bool { return t.Periods[i].First > seq })
	if i == 0 {
		return period{Settled: true}
	}
	return t.Periods[i-1]
}

// errUnsettled asks for a new connection, which provides the server's time.
var errUnsettled = errors.New("the clock must be compared with the server's")

// payloadOf returns a record's payload with its true time, or nil if the record lies in a gap.
func (t *timeline) payloadOf(r record) ([]byte, error) {
	if payload, marked := cutOwnClock(r.payload); marked {
		return payload, nil
	}
	t.mu.Lock()
	p := t.periodOfLocked(r.seq)
	askAgain := t.askAgainAt != 0 && t.clock().Uptime >= t.askAgainAt
	t.mu.Unlock()
	switch {
	case !p.Settled || askAgain:
		return nil, errUnsettled
	case p.Undated:
		return nil, nil
	}
	return shiftTime(r.payload, p.Shift), nil
}

// pruneLocked forgets the periods whose readings have all left the spool.
func (t *timeline) pruneLocked() {
	oldest, ok := t.spool.segmentWith(0)
	for ok && len(t.Periods) > 1 && t.Periods[1].First <= oldest.first {
		t.Periods = slices.Delete(t.Periods, 0, 1)
	}
}
