package modbus

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// The bounds of what a bus learns by itself.
const (
	firstPause      = 25 * time.Millisecond
	maxPause        = 400 * time.Millisecond
	maxConnectDelay = 5 * time.Second
	pauseHalfLife   = 10 * time.Minute // noise on the line must not slow it down for good
)

// pacing spaces the requests of a bus. Some devices ignore requests for a while after a connection
// is made, or after they have answered.
type pacing struct {
	connected    time.Time
	connectDelay time.Duration // learned
	ignored      [256]bool     // by unit: it has ignored a request before this connection's first answer
	warm         bool          // this connection has had an answer
	silences     int           // in a row

	lastAnswer time.Time
	pause      time.Duration // learned
	pauseSet   time.Time
	alive      [256]bool // by unit: its last request was answered
}

func (p *pacing) noteConnect() {
	p.connected, p.ignored, p.warm, p.silences = time.Now(), [256]bool{}, false, 0
}

// wait returns when the next request of s may be sent.
func (p *pacing) wait(ctx context.Context, s *plan.Source) {
	if time.Since(p.pauseSet) > pauseHalfLife {
		p.pause, p.pauseSet = p.pause/2, time.Now()
	}
	afterConnect := max(s.ConnectDelay, p.connectDelay) - time.Since(p.connected)
	afterAnswer := max(s.Pause, p.pause) - time.Since(p.lastAnswer)
	if left := max(afterConnect, afterAnswer); left > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(left):
		}
	}
}

// mayBeTooSoon reports whether a longer pause might help if a request to unit got no answer now.
func (p *pacing) mayBeTooSoon(unit byte) bool {
	return p.alive[unit] && time.Since(p.lastAnswer) < maxPause
}

func (p *pacing) lengthenPause() {
	p.pause, p.pauseSet = min(max(2*p.pause, firstPause), maxPause), time.Now()
}

// noteAnswer learns the delay after connecting when a connection's first answer comes from
// a unit that has ignored an earlier request.
func (p *pacing) noteAnswer(unit byte, sent time.Time) {
	if !p.warm && p.ignored[unit] {
		p.connectDelay = min(sent.Sub(p.connected), maxConnectDelay)
	}
	p.warm, p.silences, p.lastAnswer, p.alive[unit] = true, 0, time.Now(), true
}

// noteSilence returns how many requests in a row have had no answer.
func (p *pacing) noteSilence(unit byte) int {
	p.ignored[unit] = true
	p.alive[unit] = false
	p.silences++
	return p.silences
}
