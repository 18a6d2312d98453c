package node

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
)

// A shift is what happens to the gateway on one working day.
type shift struct {
	setClockAfter time.Duration // 0: never
	offline       bool
	restartAgent  bool // before the clock is set
	powerCut      bool // ends it, instead of a shutdown
}

func randomShift(random *rand.Rand) shift {
	s := shift{offline: random.IntN(8) == 0, restartAgent: random.IntN(10) == 0, powerCut: random.IntN(3) == 0}
	if !s.offline || random.IntN(2) == 0 {
		s.setClockAfter = 5*time.Second + time.Duration(random.IntN(20_000))*time.Millisecond
	}
	return s
}

// isWorkingDay leaves out weekends, six weeks in summer and twelve days around Easter.
func isWorkingDay(day time.Time) bool {
	n := day.YearDay()
	holiday := n >= 193 && n < 193+42 || n >= 85 && n < 85+12
	return !holiday && day.Weekday() != time.Saturday && day.Weekday() != time.Sunday
}

// TestYearInAPlant takes a whole agent and a whole server with default settings through a year, on a
// simulated clock and network. Nobody steps in after the enrolment. The gateway has no battery: its clock
// starts in 1970 at each boot, and from July on where it had stopped, as with fake-hwclock.
//
// So that the year passes in a minute or two, a working day is as short, and the server rests at night too.
func TestYearInAPlant(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	inPlant(t, func(p *plant) {
		random := rand.New(rand.NewPCG(8, 7)) //nolint:gosec // it must be repeatable
		first := time.Now().UTC()
		for day := first.AddDate(0, 0, 1); day.Year() == first.Year(); day = day.AddDate(0, 0, 1) {
			if !isWorkingDay(day) {
				continue
			}
			pass(p.T, time.Until(day))
			s := randomShift(random)
			if day.YearDay() == 365 {
				s = shift{setClockAfter: time.Second} // so that all readings arrive
			}
			p.work(s)
		}
		p.Logf("readings by outcome: %v", p.outcomes)
		for _, outcome := range []string{"true time", "the clock was not set", "power cut or crash"} {
			if p.outcomes[outcome] == 0 {
				p.Errorf("no reading has the outcome %q", outcome)
			}
		}
	})
}

// work runs one shift. Unless that is offline, it then checks all readings so far.
func (p *plant) work(s shift) {
	if !s.offline {
		stopServer := p.startServer()
		defer stopServer()
	}
	p.gateway.boot(time.Now().Month() >= time.July, s.setClockAfter > 0)
	stopAgent := p.startAgent()
	if s.restartAgent {
		pass(p.T, 4*time.Second)
		stopAgent()
		pass(p.T, time.Second)
		stopAgent = p.startAgent()
	}
	if s.setClockAfter > 0 {
		pass(p.T, s.setClockAfter)
		p.gateway.setClock()
	}
	taken := len(p.gateway.readings())
	pass(p.T, 25*time.Second)
	if !s.offline {
		p.check(taken)
	}
	if s.powerCut {
		p.cutPower(stopAgent)
	} else {
		stopAgent()
	}
}

// check requires that each of the first readings has its true time in the history, or lies in a named gap.
func (p *plant) check(count int) {
	status := p.awaitStatus(func(x client.EdgeDevice) bool { return x.Online && x.Uplink.Connected && x.Uplink.Waiting <= 10 })
	pass(p.T, 2*time.Second)
	taken := p.gateway.readings()
	query := client.ListReadingsQuery{Device: "gw", Channel: "counter.n", Since: taken[p.checked].time.Add(-time.Hour)}
	history, err := p.api.ListReadings(p.Context(), p.org, query)
	require.OK(p, err)
	recorded := map[int]bool{}
	for _, r := range history.Items {
		n := int(r.Value)
		if recorded[n] || r.Time.Sub(taken[n].time).Abs() > 2*time.Millisecond {
			p.Fatalf("reading %d of %v is recorded at %v; twice: %v", n, taken[n].time, r.Time, recorded[n])
		}
		recorded[n] = true
	}
	for ; p.checked < count; p.checked++ {
		r := taken[p.checked]
		gap := slices.IndexFunc(status.Gaps, func(g client.EdgeGap) bool {
			return !r.time.Before(g.From) && !r.time.After(g.To.Add(time.Millisecond))
		})
		switch {
		case recorded[p.checked]:
			p.outcomes["true time"]++
		case gap < 0:
			p.Fatalf("on %v, reading %d of %v is neither recorded nor in a gap: %+v", time.Now(), p.checked, r.time, status)
		case r.datable && !slices.ContainsFunc(p.cuts, func(cut time.Time) bool { return cut.Sub(r.time).Abs() <= 10*time.Second }):
			p.Fatalf("reading %d of %v could have had its true time: %+v", p.checked, r.time, status.Gaps[gap])
		default:
			p.outcomes[status.Gaps[gap].Reason]++
		}
	}
	alerts, err := p.api.ListAlerts(p.Context(), p.org, client.ListAlertsQuery{})
	require.OK(p, err)
	for _, a := range alerts.Items {
		if a.Rule != "edge.gap" {
			p.Fatalf("on %v, the owner is bothered: %+v", time.Now(), a)
		}
	}
}

// A copy that renews day after day while the gateway is off is noticed when the gateway returns.
func TestKeyIsCopiedDuringAHoliday(t *testing.T) {
	testtier.Mark(t, testtier.Slow, testtier.NoRace)
	inPlant(t, func(p *plant) {
		folder, original := filepath.Join(p.dir, "edge"), filepath.Join(p.dir, "original")
		p.copyFolder(folder, original)
		for range 4 {
			pass(p.T, 24*time.Hour)
			p.work(shift{setClockAfter: time.Second})
		}
		require.OK(t, os.RemoveAll(folder))
		require.OK(t, os.Rename(original, folder))
		stopServer := p.startServer()
		defer stopServer()
		before := len(p.gateway.readings())
		stopAgent := p.startAgent()
		defer stopAgent()
		pass(p.T, 2*time.Minute)
		alerts, err := p.api.ListAlerts(p.Context(), p.org, client.ListAlertsQuery{})
		require.OK(t, err)
		if !slices.ContainsFunc(alerts.Items, func(a client.Alert) bool { return a.Rule == "certificate.superseded" }) {
			p.Errorf("alerts: %+v", alerts.Items)
		}
		if taken := len(p.gateway.readings()) - before; taken < 40 {
			p.Errorf("the refused agent took %d of 40 readings", taken)
		}
	})
}
