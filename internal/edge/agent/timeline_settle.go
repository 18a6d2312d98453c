package agent

import (
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	history "github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	// clockTolerance is how far the wall clock may be behind the server's, and still count as right.
	clockTolerance = 2 * time.Second
	// aheadTolerance is how far it may be ahead. That is more, because a delayed CONNACK makes a right clock seem ahead.
	aheadTolerance = time.Minute
	// sameError is how much two errors of a clock may differ by drift, and still count as the same error.
	sameError = time.Minute
)

// A clockCheck compares the wall clock with the server's.
type clockCheck struct {
	origin    time.Time // of the wall clock
	at        time.Time
	behind    time.Duration // negative: it is ahead
	corrected bool          // readings get the server's time
}

// settle decides the true times of all readings so far. Only the uplink calls it, with the time in
// a CONNACK that has just arrived. serverTime is zero if the server is too old to send it.
//
// If the two clocks disagree, the server's counts, because the history judges all times by it. Only NTP outweighs it.
func (t *timeline) settle(serverTime time.Time) (clockCheck, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.observeLocked()
	current := t.currentLocked()
	check := clockCheck{origin: current.Origin, at: serverTime}
	if !serverTime.IsZero() {
		check.behind = serverTime.Sub(now.Wall)
	} else if now.Wall.Before(t.floor()) {
		return check, errors.New("this device's clock is not set")
	}
	disagrees := check.behind > clockTolerance || check.behind < -aheadTolerance
	check.corrected = disagrees && (!now.Synced || current.Unset)
	var shift time.Duration
	if check.corrected {
		shift = check.behind
	}
	t.planNextCheckLocked(now.Uptime, shift < 0)
	if current.Settled && (current.Shift-shift).Abs() > clockTolerance { // one of the clocks has drifted
		t.beginLocked(now, stamp{})
	}
	t.settleBootLocked(now.Boot, current.Origin.Add(shift))
	if err := t.settleEarlierBootsLocked(); err != nil {
		return check, err
	}
	t.reportCutsLocked()
	t.pruneLocked()
	_ = t.saveLocked() // a full disk must not keep readings from being delivered; append tries again
	return check, nil
}

// planNextCheckLocked limits the harm if readings are moved back to a server's clock that is not set yet, as after a power cut
// at the site. Only a new connection shows that it has been set. The pause between two of them doubles.
func (t *timeline) planNextCheckLocked(uptime time.Duration, movedBack bool) {
	if !movedBack {
		t.behindSince, t.askAgainAt = 0, 0
		return
	}
	if t.askAgainAt == 0 {
		t.behindSince = uptime
	}
	t.askAgainAt = uptime + clockGrace + (uptime - t.behindSince)
}

// settleBootLocked settles the open periods of a boot.
func (t *timeline) settleBootLocked(boot string, trueOrigin time.Time) {
	for i := range t.Periods {
		p := &t.Periods[i]
		if p.Boot != boot || p.Settled {
			continue
		}
		p.Settled, p.Shift = true, stepBetween(p.Origin, trueOrigin)
		before, _ := t.datedBeforeLocked(i)
		lost := p.Shift - max(before.Shift, 0) // a clock that is always behind has lost nothing in the reboot
		if p.mayHaveResumed() && lost > resumeMargin {
			t.Resumes = true
		}
		t.dirty = true
	}
}

// datedBeforeLocked returns the last dated period before the one with the index i.
func (t *timeline) datedBeforeLocked(i int) (p period, found bool) {
	for _, p := range slices.Backward(t.Periods[:i]) {
		if p.isDated() {
			return p, true
		}
	}
	return period{}, false
}

// originOfEndedBootLocked returns the true origin of a boot whose last period, with the index i, never reached the server.
// It returns false if that cannot be known. A clock with a battery keeps its error over a reboot, so the errors that were
// measured before and after the period are evidence. Without such evidence, the last setting of the clock is trusted.
func (t *timeline) originOfEndedBootLocked(i int) (time.Time, bool) {
	last, later := t.Periods[i], t.Periods[i+1:]
	first := t.Periods[slices.IndexFunc(t.Periods, func(p period) bool { return p.Boot == last.Boot })]
	after := later[slices.IndexFunc(later, period.isDated)] // the present period is dated
	lastReading := later[0].After.Time                      // by the clock of last
	earliest := t.trueTimeLocked(first.After)
	isPossible := func(origin time.Time) bool {
		end := lastReading.Add(origin.Sub(last.Origin))
		return origin.Add(sameError).After(earliest) && end.After(last.Floor)
	}

	if before, found := t.datedBeforeLocked(i); found {
		origin, expectedShift := first.Origin.Add(before.Shift), before.Shift
		if before.Boot == last.Boot {
			origin, expectedShift = before.trueOrigin(), before.trueOrigin().Sub(last.Origin)
		}
		keptItsError := expectedShift.Abs() > clockTolerance && (expectedShift-after.Shift).Abs() < sameError
		wasAhead := expectedShift < -aheadTolerance && lastReading.After(after.trueOrigin().Add(sameError))
		if (keptItsError || wasAhead) && isPossible(origin) {
			return origin, true
		}
	}
	if last.Unset || t.Resumes && last.mayHaveResumed() {
		return time.Time{}, false
	}
	// A clock may lose time while the computer is off, but it does not gain any.
	if origin := last.Origin.Add(after.Shift); after.Shift < -aheadTolerance && isPossible(origin) {
		return origin, true
	}
	return last.Origin, true
}

// settleEarlierBootsLocked settles the boots that ended before they reached the server. Those without a usable clock become gaps.
func (t *timeline) settleEarlierBootsLocked() error {
	for i := range slices.Backward(t.Periods) {
		p := t.Periods[i]
		if p.isDated() {
			t.settleBootLocked(p.Boot, p.trueOrigin())
		}
		if p.Settled {
			continue
		}
		if origin, known := t.originOfEndedBootLocked(i); known {
			t.settleBootLocked(p.Boot, origin)
		}
	}
	for first := range t.Periods {
		end := first
		for !t.Periods[end].Settled { // the last one is settled
			end++
		}
		if end == first {
			continue
		}
		if err := t.reportGapLocked(t.Periods[first], t.Periods[end]); err != nil {
			return err
		}
		for i := first; i < end; i++ {
			t.Periods[i].Settled, t.Periods[i].Undated = true, true
		}
		t.dirty = true
	}
	return nil
}

// reportGapLocked reports the readings from the period first up to the period next as lost. They were
// taken after the last reading with a known time, and before the boot of next.
func (t *timeline) reportGapLocked(first, next period) error {
	gap := link.EdgeGap{From: first.Floor, To: next.trueOrigin(), Reason: lossUndated}
	if before := t.trueTimeLocked(first.After); before.After(gap.From) {
		gap.From = before
	}
	var lost uint64
	err := t.spool.each(first.First, next.First-1, func(r record) {
		if _, ownClock := cutOwnClock(r.payload); ownClock {
			return
		}
		lost += weight(r)
		if r.source != sourceDropped {
			gap.Readings++
		}
	})
	if err != nil || lost == 0 {
		return err
	}
	t.spool.log.Warn("readings are left out, because the clock was never set before a reboot", "readings", gap.Readings, "from", gap.From, "to", gap.To)
	t.spool.count(gap, lost)
	return nil
}

// reportCutsLocked reports the moments before each crash or power cut, in which readings waited in memory.
func (t *timeline) reportCutsLocked() {
	for _, cut := range t.Cuts {
		if from := t.trueTimeLocked(cut); !from.IsZero() { // or it lies in a gap already
			t.spool.gap(link.EdgeGap{From: from, To: from.Add(maxBuffered), Reason: lossCut})
		}
		t.dirty = true
	}
	t.Cuts = nil
}

// trueTimeLocked returns the true time of a reading, or zero if that is not known.
func (t *timeline) trueTimeLocked(s stamp) time.Time {
	p := t.periodOfLocked(s.Seq)
	if !p.isDated() {
		return time.Time{}
	}
	return s.Time.Add(p.Shift)
}

// clockWarning is the difference from the server's clock that is worth a person's attention.
const clockWarning = 30 * time.Second

// clockGrace is how long NTP may take to set the clock after a boot. After that, a wrong clock is reported as a problem.
const clockGrace = 10 * time.Minute

// problem says how wrong the clock is, if it has not been set since the check.
func (c clockCheck) problem(now Instant) (p link.EdgeProblem, wrong bool) {
	if c.behind.Abs() < clockWarning || now.Uptime < clockGrace || stepBetween(c.origin, now.origin()) != 0 {
		return p, false
	}
	text := "it is " + c.behind.Abs().Round(time.Second).String()
	switch {
	case c.corrected && c.behind < 0:
		text += " ahead of the server's, so readings get the server's time; turn on NTP here, and check the server's clock"
	case c.corrected:
		text += " behind the server's, so readings get the server's time; turn on NTP"
	case c.behind > 0:
		text += " behind the server's, although NTP keeps it; check the server's clock"
	case -c.behind > history.MaxAhead:
		text += " ahead of the server's, although NTP keeps it, so readings are recorded at their arrival, and a backlog loses its times; " +
			"check the server's clock"
	default:
		text += " ahead of the server's, and readings have its time; set the clock that is wrong"
	}
	return link.EdgeProblem{Source: "clock", Place: "this computer", Problem: text, Since: c.at.UTC()}, true
}
