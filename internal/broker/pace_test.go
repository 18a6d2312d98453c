package broker

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A habit says when a simulated client has something to send, and how it treats acknowledgements.
type habit struct {
	every   time.Duration // between bursts
	random  bool          // exponentially distributed, not on a timer
	jitter  time.Duration // of the timer
	burst   int           // messages each time
	spacing time.Duration // within a burst
	window  int           // unacknowledged messages; 0: any number
	reacts  time.Duration // from an acknowledgement to the message that has waited for it, give or take a tenth
	works   time.Duration // the most that a reaction takes longer, evenly distributed
	stalls  bool          // one reaction in ten takes about 10 ms longer
}

// A pacedClient is a client of simulatePace.
type pacedClient struct {
	habit
	detector paceDetector
	burstAt  time.Duration
	sent     int             // of the current burst
	free     []time.Duration // when each free place in the window can be used
	inFlight int
}

// due returns when the client sends next, or false if its window is full.
func (c *pacedClient) due() (time.Duration, bool) {
	at := c.burstAt + time.Duration(c.sent)*c.spacing
	if c.window == 0 {
		return at, true
	}
	if len(c.free) == 0 {
		return 0, false
	}
	return max(at, c.free[0]), true
}

func (c *pacedClient) advance(random *rand.Rand) {
	c.inFlight++
	if c.window > 0 {
		c.free = c.free[1:]
	}
	c.sent++
	if c.sent < c.burst {
		return
	}
	c.sent = 0
	if c.random {
		c.burstAt += time.Duration(random.ExpFloat64() * float64(c.every))
	} else {
		c.burstAt += c.every + time.Duration(random.NormFloat64()*float64(c.jitter+100*time.Microsecond))
	}
}

// A paceRun is a server that commits like the engine, with its clients.
type paceRun struct {
	random   *rand.Rand
	clients  []*pacedClient
	waiting  []*pacedClient // one for each message of the next commit
	commitAt time.Duration
	now      time.Duration

	commits, sent, paced int
}

func (r *paceRun) moment() quota.Moment { return quota.Moment(r.now + time.Hour) }

func (r *paceRun) commit() {
	r.now = r.commitAt
	r.commits++
	for _, c := range r.waiting {
		c.inFlight--
		c.detector.acknowledged(r.moment())
		if c.window > 0 {
			reaction := time.Duration(float64(c.reacts) * (0.9 + r.random.Float64()/5))
			reaction += time.Duration(r.random.Float64() * float64(c.works))
			if c.stalls && r.random.IntN(10) == 0 {
				reaction += time.Duration(r.random.ExpFloat64() * float64(10*time.Millisecond))
			}
			c.free = append(c.free, r.now+reaction)
		}
	}
	r.waiting = r.waiting[:0]
}

func (r *paceRun) send(c *pacedClient) {
	const syncTime = time.Millisecond
	at := r.now + syncTime
	r.sent++
	if c.detector.next(r.moment()) {
		r.paced++
		at += engine.PacedDelay
	}
	if len(r.waiting) == 0 || at < r.commitAt {
		r.commitAt = at
	}
	r.waiting = append(r.waiting, c)
	c.advance(r.random)
}

func (r *paceRun) runUntil(end time.Duration) {
	for {
		var next *pacedClient
		nextAt := end
		for _, c := range r.clients {
			if at, ok := c.due(); ok && at < nextAt {
				next, nextAt = c, at
			}
		}
		switch {
		case len(r.waiting) > 0 && r.commitAt <= nextAt:
			r.commit()
		case next == nil:
			return
		default:
			r.now = max(r.now, nextAt)
			r.send(next)
		}
	}
}

func newPaceRun(clients int, h habit) *paceRun {
	r := &paceRun{random: rand.New(rand.NewPCG(1, uint64(clients)))}
	h.burst = max(h.burst, 1)
	for range clients {
		r.clients = append(r.clients, &pacedClient{
			habit: h, burstAt: time.Duration(r.random.Int64N(int64(min(h.every, 10*time.Second)))), free: make([]time.Duration, h.window),
		})
	}
	return r
}

func TestClientsThatAreNotHeldUpShareCommits(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, fleet := range map[string]struct {
		clients int
		habit
	}{
		"every ten seconds":        {5000, habit{every: 10 * time.Second}},
		"at random":                {5000, habit{every: 10 * time.Second, random: true}},
		"at random, one at a time": {5000, habit{every: 10 * time.Second, random: true, window: 1, reacts: ms}},
		"at random, each second":   {500, habit{every: time.Second, random: true}},
		"three times a second":     {150, habit{every: 300 * ms, jitter: 2 * ms}},
		"twice a second":           {250, habit{every: 500 * ms}},
		"ten times a second":       {50, habit{every: 100 * ms}},
		"the same with jitter":     {50, habit{every: 100 * ms, jitter: 3 * ms}},
		"five times, with jitter":  {100, habit{every: 200 * ms, jitter: 10 * ms}},
		"twenty times a second":    {25, habit{every: 50 * ms}},
		"five together":            {1000, habit{every: 10 * time.Second, burst: 5, spacing: 20 * time.Microsecond}},
		"five, slowly":             {1000, habit{every: 10 * time.Second, burst: 5, spacing: 3 * ms}},
		"gateways":                 {50, habit{every: 100 * ms, random: true, window: 20, reacts: ms}},
		"large gateways":           {10, habit{every: 20 * ms, random: true, window: 20, reacts: ms}},
		"one connection":           {1, habit{every: 2 * ms, random: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPaceRun(fleet.clients, fleet.habit)
			r.runUntil(40 * time.Second)
			r.commits = 0
			r.runUntil(50 * time.Second)
			perSecond := r.commits / 10
			if perSecond > 23 {
				t.Errorf("%d commits a second, want at most 23", perSecond)
			}
		})
	}
}

func TestClientsThatWaitAreRarelyPaced(t *testing.T) {
	t.Parallel()
	const ms, endless = time.Millisecond, 1 << 30
	for name, h := range map[string]habit{
		"one at a time":            {every: time.Second, burst: endless, window: 1, reacts: ms},
		"with work in between":     {every: time.Second, burst: endless, window: 1, reacts: 50 * ms},
		"with uneven work":         {every: time.Second, burst: endless, window: 1, reacts: ms, works: 60 * ms},
		"with long, uneven work":   {every: time.Second, burst: endless, window: 1, reacts: 20 * ms, works: 300 * ms},
		"over a mobile network":    {every: time.Second, burst: endless, window: 1, reacts: 150 * ms},
		"over a satellite":         {every: time.Second, burst: endless, window: 1, reacts: 650 * ms},
		"with a window":            {every: time.Second, burst: endless, window: 10, reacts: 2 * ms},
		"with a window, far away":  {every: time.Second, burst: endless, window: 20, reacts: 80 * ms},
		"a series every 5 seconds": {every: 5 * time.Second, burst: 20, window: 1, reacts: ms},
		"series on a busy machine": {every: 2 * time.Second, burst: 20, window: 1, reacts: ms, stalls: true},
		"a pair every 5 seconds":   {every: 5 * time.Second, burst: 2, window: 1, reacts: 40 * ms},
		"faster than its window":   {every: 2 * ms, window: 20, reacts: ms},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPaceRun(1, h)
			r.runUntil(2 * time.Minute)
			rounds := 2 // one for each probe
			if h.works > 0 || h.stalls {
				rounds = 8
			}
			if h.window > 1 && h.reacts > leastDelay {
				rounds = 15 // with prompt acknowledgements its rounds overlap, so the probe finds no gap to compare with
			}
			if r.paced > rounds*h.window {
				t.Errorf("%d of %d messages are paced, want at most %d rounds", r.paced, r.sent, rounds)
			}
		})
	}
}

func TestPaceFollowsAChangeOfHabit(t *testing.T) {
	t.Parallel()
	for reacts, most := range map[time.Duration]int{time.Millisecond: 1, 100 * time.Millisecond: 5} {
		r := newPaceRun(1, habit{every: 10 * time.Second, window: 1, reacts: reacts})
		r.runUntil(time.Minute)
		if r.paced != r.sent-1 {
			t.Errorf("%d of %d reports are paced, want all but the first", r.paced, r.sent)
		}
		c := r.clients[0]
		c.burst, r.paced, r.sent = 15, 0, 0
		r.runUntil(c.burstAt + 5*time.Second)
		if r.sent < 15 || r.paced > most {
			t.Errorf("reacting in %v: %d of a backlog's %d messages are paced, want at most %d", reacts, r.paced, r.sent, most)
		}
		c.burst = 1
		r.runUntil(100 * time.Second)
		r.paced, r.sent = 0, 0
		r.runUntil(2 * time.Minute)
		if r.paced != r.sent {
			t.Errorf("afterwards %d of %d reports are paced, want all", r.paced, r.sent)
		}
	}
}
