package broker

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

const (
	// leastPause is the time after an acknowledgement from which a message no longer counts as a reaction to it. It is above
	// the round trip of a satellite link, and below the period of a device that reports every second.
	leastPause = 800 * time.Millisecond
	// leastDelay is the shortest wait for an acknowledgement that says anything about the client.
	leastDelay = 20 * time.Millisecond
	// Two gaps are similar if they differ by at most gapJitter and a quarter of the shorter one.
	gapJitter = 5 * time.Millisecond
	// serialGap is the longest gap of a client with one message at a time that counts as waiting, however much it varies.
	// A delay would slow such a client down by a quarter or more.
	serialGap = 400 * time.Millisecond
	// timerMemory is how long the detector remembers that a client sends on a timer with a given period.
	timerMemory = 2 * time.Minute
)

// The score of a paceDetector. One coincidence does not make a client waiting, and one hiccup does not end that.
const (
	waitingScore = 4
	initialScore = waitingScore + 4
	maxScore     = 12
)

// A client that counts as waiting is probed after firstProbe. Each probe that confirms it makes the time eight times as long.
const (
	firstProbe = 2 * time.Second
	lastProbe  = 10 * time.Minute
)

// A paceDetector detects whether a client waits for its acknowledgements. If it does not, its messages are paced.
//
// A round is the messages from one acknowledgement to the next, and its gap is the time from that acknowledgement
// to its first message. The messages of a round were not waiting for each other, and share one verdict. A client that
// waits has about the same gap in each round, however late the acknowledgement was: its round trip and its own
// work. The gaps of other clients vary, or shrink by as much as the acknowledgement is delayed.
//
// So each similar gap raises a score, and every other gap lowers it. A client whose work between messages varies is recognised
// differently: it never sends while an acknowledgement is outstanding, however long that takes. A new connection counts as waiting,
// since its device may want to sleep, until a single round comes between two pauses. While acknowledgements are prompt, a fast timer
// looks like a client that waits. So now and then one round is paced as a probe, or four rounds if the gaps vary.
//
//	messages at 0, 10, 20 s       paced from the second on
//	one every 200 ms              paced from 2 s on: the gap after the probe is shorter
//	each after the last PUBACK    one is paced at 2 s, at 18 s and at 146 s, and then one every ten minutes
type paceDetector struct {
	acked       quota.Moment  // the latest acknowledgement, if it came after the round began; otherwise 0
	first, last quota.Moment  // messages of the current round; 0: there was none
	gap         time.Duration // the latest that was no pause; 0: there was none
	period      time.Duration // from the last message of the previous round to the first of this one
	probeAt     quota.Moment
	probeAfter  time.Duration
	timer       time.Duration // a period that the client has kept with both prompt and late acknowledgements
	timerUntil  quota.Moment

	size, previousSize uint16 // of the last two rounds, in messages

	score    int8
	paused   bool // the current round followed a pause, or is the first
	switched bool // the current round is paced and the previous one was not, or the other way round
	// windowed says that the last paced rounds have filled a window. With prompt acknowledgements,
	// the rounds of such a client overlap, and their gaps say nothing.
	windowed bool
	uneven   bool // its gaps have varied since the last probe
	overlaps bool // it has sent a message while a paced one had no acknowledgement
}

// acknowledged notes that an acknowledgement goes to the client. It accepts a nil detector.
func (p *paceDetector) acknowledged(now quota.Moment) {
	if p != nil {
		p.acked = now
	}
}

// next notes a message that needs an acknowledgement, and reports whether it is paced.
func (p *paceDetector) next(now quota.Moment) bool {
	switch {
	case p.first == 0:
		p.first, p.paused, p.score = now, true, initialScore
		p.probeAt, p.probeAfter = now+quota.Moment(firstProbe), firstProbe
	case p.acked != 0 && now >= p.acked:
		p.beginRound(now)
	case p.isPaced():
		p.overlaps = true
	}
	p.last = now
	p.size++
	return p.isPaced()
}

// mayFollow reports whether the client has ever sent a message soon after another.
func (p *paceDetector) mayFollow() bool { return p.gap != 0 || p.previousSize > 1 }

func (p *paceDetector) isPaced() bool { return p.score < waitingScore }

func (p *paceDetector) beginRound(now quota.Moment) {
	wasPaced := p.isPaced()
	gap, period := time.Duration(now-p.acked), time.Duration(now-p.last)
	paused := gap >= leastPause
	switch {
	case paused && p.paused:
		p.score = 0
	case paused:
	case p.isOnTimer(now, gap, period):
		p.score = 0
	case wasPaced:
		p.judgePaced(gap, period)
	case p.gap != 0 && !p.windowed:
		p.count(gap < leastDelay || p.follows(gap, period)) // short gaps vary with the load of both machines
	}
	p.updateProbe(now, wasPaced)
	if !paused {
		p.gap = max(gap, 1)
	}
	p.first, p.acked, p.period, p.paused = now, 0, period, paused
	p.size, p.previousSize = 0, p.size
	p.switched = p.isPaced() != wasPaced
}

// isOnTimer reports whether the client has lately shown that this period does not depend on its acknowledgements.
// The gaps alone would mislead while the server's commits happen to keep step with the timer.
func (p *paceDetector) isOnTimer(now quota.Moment, gap, period time.Duration) bool {
	switch {
	case now < p.timerUntil && (period-p.timer).Abs() <= gapJitter+p.timer/4:
	case p.switched && (gap-p.gap).Abs() >= leastDelay/2 && p.keepsPeriod(gap, period):
		p.timer, p.timerUntil = period, now+quota.Moment(timerMemory)
	default:
		p.timerUntil = 0
	}
	return p.timerUntil != 0
}

// keepsPeriod reports whether the period has changed much less than the gap.
func (p *paceDetector) keepsPeriod(gap, period time.Duration) bool {
	return 2*(period-p.period).Abs()+time.Millisecond < (gap - p.gap).Abs()
}

// judgePaced changes the score by the gap after a paced round.
func (p *paceDetector) judgePaced(gap, period time.Duration) {
	if time.Duration(p.acked-p.first) < leastDelay {
		return // another client's commit included this round, so it was not delayed
	}
	fellSilent := time.Duration(p.acked-p.last) >= leastDelay
	p.count(fellSilent && (max(gap, p.gap) < leastDelay/2 || p.follows(gap, period)))
	p.windowed = p.size > 1 && p.size == p.previousSize
	if fellSilent && p.paused && gap < leastDelay {
		p.score = waitingScore // after a pause, that is too close for a coincidence
	}
}

// follows reports whether a round may have waited for its acknowledgement: its gap is similar to the previous one, and no timer explains
// that. Other short gaps count too if the client has never sent with an acknowledgement outstanding, but are noted as weak evidence.
func (p *paceDetector) follows(gap, period time.Duration) bool {
	similar := (gap - p.gap).Abs() <= gapJitter+min(gap, p.gap)/4
	if similar && !p.keepsPeriod(gap, period) {
		return true
	}
	p.uneven = true
	return !p.overlaps && gap < serialGap
}

func (p *paceDetector) count(waits bool) {
	if waits {
		p.score = min(p.score+1, maxScore)
	} else {
		p.score = max(p.score-2, 0)
	}
}

// updateProbe schedules the next probe, or begins it: the client must then show once more that it waits.
func (p *paceDetector) updateProbe(now quota.Moment, wasPaced bool) {
	switch {
	case p.isPaced():
	case wasPaced:
		sinceProbe := time.Duration(now - p.probeAt)
		if passed := p.probeAfter > firstProbe && sinceProbe >= 0 && sinceProbe < 2*firstProbe; passed {
			p.score = maxScore
		} else {
			p.probeAfter = firstProbe
		}
		p.probeAt = now + quota.Moment(p.probeAfter)
	case now >= p.probeAt:
		p.score, p.probeAt = waitingScore-1, now
		if p.uneven && !p.overlaps {
			p.score = 0 // a client that reports at random needs several rounds to overlap
		}
		p.uneven = false
		p.probeAfter = min(8*p.probeAfter, lastProbe)
	}
}
