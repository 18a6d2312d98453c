package alarm

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

func silentWorld(t *testing.T) *world {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Silent: 20 * time.Second})
	w.send("pump", 1)
	return w
}

func TestSilenceIsJudgedByArrival(t *testing.T) {
	w := silentWorld(t)
	for range 3 {
		w.pass(15)
		w.record(named("pump", "celsius", at(w.second, -86400, 1)))
	}
	w.want()
	w.pass(20)
	w.want("pump active")
	w.load("pump", w.second, 1)
	w.restart(1)
	w.want("pump active")
	w.record(named("pump", "celsius", at(w.second, -86400, 1)))
	w.want("pump cleared")
}

func TestSilenceCountsAcrossRestarts(t *testing.T) {
	w := silentWorld(t)
	w.pass(7)
	w.restart(5)
	w.pass(7)
	w.restart(5)
	w.pass(5)
	w.want() // 19 of 29 seconds were heard
	w.pass(4)
	w.want("pump active")
	w.restart(1)
	w.pass(30)
	w.want("pump active")
}

func TestSilenceIsNotTheServersFault(t *testing.T) {
	for name, interrupt := range map[string]func(*world){
		"the server was down": func(w *world) { w.restart(3600) },
		"the broker was away": func(w *world) {
			w.stalled = true
			w.pass(60)
			w.stalled, w.recorder.Since = false, w.millis()
		},
		"the machine was suspended": func(w *world) {
			before := w.millis()
			w.second += 3600
			w.noteSuspension(before)
		},
		"history was off": func(w *world) {
			w.configure(history.Change{Enabled: new(false)})
			w.pass(60)
			w.configure(history.Change{Enabled: new(true)})
		},
		"the server's clock was set back": func(w *world) {
			w.second -= 3600
			w.pass(1)
			w.send("pump", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := silentWorld(t)
			w.pass(15)
			interrupt(w)
			w.pass(18)
			w.want()
			w.pass(4)
			w.want("pump active")
		})
	}
}

func TestSilenceWaitsForTheQueue(t *testing.T) {
	w := silentWorld(t)
	w.pass(1)
	w.stalled = true
	w.pass(60)
	w.record(named("pump", "celsius", untimed(15, 1), untimed(30, 1), untimed(45, 1)))
	w.stalled = false
	w.pass(3)
	w.want()
	w.pass(1)
	w.want("pump active")
}

func TestSilenceOfWhatIsNoLongerRecorded(t *testing.T) {
	w := silentWorld(t)
	w.create(Rule{Name: "named", Source: "pump", Silent: 20 * time.Second})
	w.send("old", 1)
	w.send("other/a", 1)
	require.OK(t, w.History.Delete(t.Context(), w.admin, w.org, "pump", "celsius"))
	w.pass(21)
	if len(w.alarms()) != 2 {
		t.Fatalf("%+v", w.alarms())
	}
	require.OK(t, w.History.Delete(t.Context(), w.admin, w.org, "old", ""))
	w.configure(history.Change{Topics: []string{"pump", "old"}})
	w.pass(30)
	w.restart(1)
	w.pass(30)
	var reasons []string
	for _, a := range w.alarms() {
		reasons = append(reasons, a.Reason)
	}
	slices.Sort(reasons)
	if !slices.Equal(reasons, []string{reasonHistoryDeleted, reasonNotCovered}) {
		t.Fatalf("%+v", w.alarms())
	}
	w.send("pump", 1)
	w.pass(21)
	if got := w.alarms()[2:]; len(got) != 2 || got[0].Source != "pump" || got[1].Source != "pump" {
		t.Errorf("after a new reading: %+v", got)
	}
}

func TestSilenceOfADeletedDevice(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Silent: 20 * time.Second})
	w.send("fridge:a", 1)
	w.send("fridge:b", 1)
	require.OK(t, w.Devices.DeleteDevice(t.Context(), w.admin, w.org, "fridge", "a"))
	w.pass(21)
	w.want("fridge:b active")
	require.OK(t, w.Devices.DeleteDevice(t.Context(), w.admin, w.org, "fridge", "b"))
	w.pass(60)
	w.restart(1)
	w.pass(30)
	w.want("fridge:b cleared")
}

func TestSilenceBeforeTheFirstReading(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.create(Rule{Source: "a", Silent: 20 * time.Second})
	w.pass(19)
	w.want()
	w.pass(1)
	w.want("fridge:a active")
}

func TestDelayCountsAcrossARestart(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Above: new(8.0), For: 30 * time.Second})
	for range 4 {
		w.send("warm", 20)
		w.send("dipped", 20)
		w.pass(5)
	}
	w.send("dipped", 5) // after the last regular checkpoint
	w.send("dipped", 20)
	w.restart(2)
	w.pass(14)
	w.want("warm active")
}

// A value does not hold through a time in which the next one could not be heard.
func TestDelayAcrossAnOutage(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Above: new(8.0), For: 30 * time.Second})
	for _, interrupt := range []func(){
		func() { w.restart(3600) },
		func() {
			w.configure(history.Change{Enabled: new(false)})
			w.pass(60)
			w.configure(history.Change{Enabled: new(true)})
		},
	} {
		w.send("fridge", 20)
		w.pass(5)
		interrupt()
		w.pass(5)
		w.send("fridge", 5)
		w.want()
	}
}

// The server crashes, or fails to store, between judging readings and storing them. The
// recorder then passes them again. That changes nothing.
func TestReadingsSeenAgain(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Above: new(8.0)})
	w.create(Rule{Name: "delayed", Above: new(8.0), For: 25 * time.Second})
	rnd := rand.New(rand.NewPCG(1, 38))
	var truth event
	for range 80 {
		var batch []event
		for range 1 + rnd.IntN(3) {
			var pairs []float64
			for range 1 + rnd.IntN(3) {
				w.second += 10
				pairs = append(pairs, w.second, float64(5+15*min(rnd.IntN(3), 1)))
			}
			batch = append(batch, at(w.second, pairs...))
		}
		readings := named("fridge", "celsius", batch...)
		truth = append(truth, readings...)
		w.recorder.Through = w.millis()
		switch rnd.IntN(3) {
		case 0:
			require.OK(t, w.Observe(t.Context(), w.org, readings))
			w.Stored(w.org, errors.New("the disk is full"))
		case 1:
			require.OK(t, w.Observe(t.Context(), w.org, readings))
			since := w.recorder.Since
			w.start(w.Config)
			w.recorder.Since = since // without a gap, which would shorten delays
		}
		w.record(readings)
	}
	got := map[string]string{}
	for _, a := range w.alarms() {
		got[a.Rule] += map[string]string{Active: "+", Cleared: "+-"}[a.State]
	}
	if want := modelAlarms(truth, 0); got["R"] != want {
		t.Errorf("got %s\nwant %s", got["R"], want)
	}
	// A crash may lose how much of a delay has passed, but adds no alarm.
	if n, most := strings.Count(got["delayed"], "+"), strings.Count(modelAlarms(truth, 25_000), "+"); n > most || n < most/2 {
		t.Errorf("%d delayed alarms, want at most %d", n, most)
	}
}

func TestRestartJudgesOnlyCurrentReadings(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Above: new(8.0)})
	w.second = 100
	w.load("imported", 100, 20)
	w.send("overwritten", 5)
	w.load("overwritten", 101, 20)
	w.record(named("backlog", "celsius", at(100, 100, 5), at(101, -900, 20)))
	w.record(named("behind", "celsius", at(50, 50, 5), at(100, -18000, 5)))
	w.restart(10)
	w.record(named("backlog", "celsius", at(w.second, -800, 20)))
	w.pass(2)
	w.want()
	w.record(named("behind", "celsius", at(w.second, w.second-18100, 20)))
	w.want("behind active")
}

func TestCachedRepeatEndsNoSilenceAcrossRestarts(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.create(Rule{Silent: 20 * time.Second})
	taken := w.second
	repeat := func() { w.record(named("pump", "celsius", at(w.second, taken, 1))) }
	repeat()
	w.pass(25)
	for _, untilRestart := range []int{3, 30} {
		repeat()
		w.pass(untilRestart)
		w.restart(1)
		w.want("pump active")
		repeat()
		w.want("pump active")
	}
	w.send("pump", 1)
	w.want("pump cleared")
}
