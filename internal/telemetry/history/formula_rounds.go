package history

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// openRounds has the moments whose formulas wait for the rest of a round. Nearly all get it at once. The others are passed
// to the job for late readings, which computes them from the history. After a crash in between they stay gaps.
type openRounds struct {
	mu      sync.Mutex
	waiting map[tsdb.Name]openRound // by computed channel
	missed  latePeriods
	isTimed bool // a call of passOverdue is due
}

type openRound struct {
	at    int64 // the time of its first reading
	began time.Time
}

// note takes the result of a moment: a wait, or else the end of one.
func (o *openRounds) note(name tsdb.Name, at int64, waits bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	round, isOpen := o.waiting[name]
	if isOpen && at-round.at > formula.RoundSpan.Milliseconds() {
		o.miss(name, round)
		isOpen = false
	}
	switch {
	case !waits:
		delete(o.waiting, name)
	case o.waiting == nil:
		o.waiting = map[tsdb.Name]openRound{name: {at, time.Now()}}
	case !isOpen:
		o.waiting[name] = openRound{at, time.Now()}
	}
}

func (o *openRounds) miss(name tsdb.Name, round openRound) {
	if o.missed == nil {
		o.missed = latePeriods{}
	}
	o.missed.add(tsdb.Reading{Name: name, Time: round.at})
	delete(o.waiting, name)
}

// watch has the rounds that stay open passed to a host.
func (o *openRounds) watch(host calculatorHost) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isTimed && len(o.waiting)+len(o.missed) > 0 {
		o.isTimed = true
		time.AfterFunc(formula.RoundSpan/3, func() { o.passOverdue(host) })
	}
}

func (o *openRounds) passOverdue(host calculatorHost) {
	o.mu.Lock()
	for name, round := range o.waiting {
		if time.Since(round.began) >= formula.RoundSpan-LatePause/2 { // the job waits too
			o.miss(name, round)
		}
	}
	missed := o.missed
	o.missed, o.isTimed = nil, false
	o.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), MaxLateWait)
	defer cancel()
	_ = missed.pass(ctx, host, &batch{}) // if the recorder has stopped, they stay gaps
	o.watch(host)
}
