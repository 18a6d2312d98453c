package broker

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// leastPause is the time between two messages from which a client counts as having paused. It is above
// the round trip of a satellite link, and below the period of a device that reports every second.
const leastPause = 800 * time.Millisecond

// A paceDetector tells a client that reports on a timer from one that its acknowledgements hold up.
//
// One pause is no evidence: a client may send a series every minute, each message when the last is
// acknowledged. So a message is paced only if there were pauses before and after the previous one.
// Of messages at 0, 10, 20, 20.1, 30 and 40 seconds, those at 10, 20 and 40 are paced.
type paceDetector struct {
	last        quota.Moment // of the previous message; 0: there was none
	pausedFirst bool         // the previous message followed a pause, or was the first
}

// next notes a message that needs an acknowledgement, and reports whether it is paced.
func (p *paceDetector) next(now quota.Moment) bool {
	paused := p.last == 0 || time.Duration(now-p.last) >= leastPause
	paced := paused && p.pausedFirst
	p.last, p.pausedFirst = now, paused
	return paced
}
