package modbus

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// A sharedLine is a Modbus gateway with 20 units, each of which is polled once a second.
type sharedLine struct {
	exceptions bool // the gateway answers for a silent unit, after a timeout of its own

	mu     sync.Mutex // guards the fields below
	silent func(unit, register int) bool
	polls  map[int]int // by unit
	late   bool
}

func (l *sharedLine) wire(_ int, request, answer []byte) []delivery {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.silent(int(request[6]), int(binary.BigEndian.Uint16(request[8:]))):
		return []delivery{{usualLatency, answer}}
	case l.exceptions:
		return []delivery{{900 * time.Millisecond, slices.Concat(request[:4], []byte{0, 3, request[6], 0x83, 11})}}
	}
	return nil
}

func (l *sharedLine) start(t *testing.T) {
	l.silent, l.polls = noneSilent, map[int]int{}
	var bus *Bus
	var all sync.WaitGroup
	for unit := 1; unit <= 20; unit++ {
		source := sourceWith(t, fmt.Sprintf("unit: %d,", unit), "{name: a, holding: 0}, {name: b, holding: 10}")
		if bus == nil {
			bus = NewBus(source)
			bus.dial = func(context.Context, time.Duration) (line, error) {
				ours, theirs := net.Pipe()
				go (&meter{wire: l.wire}).serve(theirs, true)
				return ours, nil
			}
		}
		report := func(samples []plan.Sample) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.polls[unit]++
			l.late = l.late || slices.ContainsFunc(samples, func(s plan.Sample) bool { return strings.Contains(s.Warning, "polls are late") })
		}
		p := &Poller{Bus: bus, Source: source}
		all.Go(func() {
			for sleep.For(t.Context(), 250*time.Millisecond) {
				_ = p.Run(t.Context(), report) // an error is a gap
			}
		})
	}
	t.Cleanup(func() {
		all.Wait()
		bus.Close()
		sleep.For(context.WithoutCancel(t.Context()), time.Minute) // for the deliveries that are under way
	})
}

func noneSilent(_, _ int) bool { return false }

// observe lets time pass, and returns the polls of each unit, and whether any was reported as late.
func (l *sharedLine) observe(t *testing.T, d time.Duration, silent func(unit, register int) bool) (polls map[int]int, late bool) {
	l.mu.Lock()
	l.silent, l.polls, l.late = silent, map[int]int{}, false
	l.mu.Unlock()
	sleep.For(t.Context(), d)
	l.mu.Lock()
	defer l.mu.Unlock()
	polls, l.polls = l.polls, map[int]int{}
	return polls, l.late
}

func TestSilentUnitsLeaveTheLineToTheOthers(t *testing.T) {
	for _, exceptions := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := &sharedLine{exceptions: exceptions}
			l.start(t)
			l.observe(t, 10*time.Second, noneSilent)
			mostOff := func(unit, _ int) bool { return unit > 4 }
			if _, late := l.observe(t, time.Minute, mostOff); !late {
				t.Error("the first 16 timeouts stall the line, and no poll is reported as late")
			}
			polls, late := l.observe(t, 300*time.Second, mostOff)
			t.Logf("%d of 300 polls", polls[1])
			if polls[1] < 240 || late {
				t.Errorf("%d of 300 polls; late: %v", polls[1], late)
			}

			l.observe(t, 3*time.Second, func(unit, _ int) bool { return unit > 3 })
			if polls, _ := l.observe(t, 15*time.Second, mostOff); polls[4] == 0 {
				t.Error("after a short silence, a unit waits behind those that are off")
			}
			if polls, _ := l.observe(t, 7*time.Second, noneSilent); len(polls) != 20 {
				t.Errorf("%d of 20 units are back soon after their power", len(polls))
			}
		})
	}
}

func TestIgnoredBlocksLeaveTheLineToTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(sharedLine)
		l.start(t)
		ignored := func(_, register int) bool { return register == 10 }
		l.observe(t, time.Minute, ignored)
		if polls, _ := l.observe(t, 1000*time.Second, ignored); polls[1] < 880 {
			t.Errorf("%d of 1000 polls", polls[1])
		}
	})
}

func TestLineThatIsAlwaysTooSlowIsReported(t *testing.T) {
	for takes, want := range map[time.Duration]bool{1100 * time.Millisecond: false, 1500 * time.Millisecond: true} {
		var delay pollDelay
		now, late := time.Now(), false
		for range 20 {
			now = now.Add(takes)
			late = delay.isLate(now, time.Second)
		}
		if late != want {
			t.Errorf("polls every %v are late: %v", takes, late)
		}
	}
}
