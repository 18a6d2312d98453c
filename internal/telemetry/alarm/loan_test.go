package alarm

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A leader plays the worker of a partition.
type leader struct {
	*world
	lender   history.Lender
	borrower *borrower
}

func (w *world) newLeader() *leader {
	var m rpc.Mux
	l := &leader{world: w, lender: w.Lend(w.org, &m)}
	link := linktest.Leaders{Serve: func(_ context.Context, nc net.Conn) { rpc.Open(nc, &m).Wait() }}
	l.borrower = &borrower{conn: rpc.Open(require.Value(link.Dial(w.t.Context(), w.org, 0)), nil)}
	w.t.Cleanup(func() {
		link.Cut()
		l.borrower.conn.Wait()
	})
	return l
}

// record runs meanwhile after the readings are judged, and before they are stored.
func (l *leader) record(readings []tsdb.Reading, meanwhile func()) {
	require.OK(l.t, l.borrower.Observe(l.t.Context(), readings, l.lender.Changed()))
	meanwhile()
	require.Value(l.History.Store.Append(l.t.Context(), l.org, readings, nil))
	require.OK(l.t, l.borrower.Stored(l.t.Context(), readings, l.lender.Changed()))
}

func (l *leader) send(source string, value float64) {
	l.second += 0.125
	l.record(named(source, "celsius", untimed(l.second, value)), func() {})
}

func (l *leader) pass(seconds int) {
	for range seconds {
		require.OK(l.t, l.borrower.Advance(l.t.Context(), l.millis()+1000))
		l.world.pass(1)
	}
}

func (l *leader) crash() {
	l.lender.Close()
	*l = *l.newLeader()
}

func (w *world) alarmLines() (lines []string) {
	for _, a := range w.alarms() {
		lines = append(lines, fmt.Sprintln(a.Rule, a.Source, a.Raised.UnixMilli(), a.Cleared.UnixMilli(), a.Summary, a.Reason))
	}
	slices.Sort(lines)
	return lines
}

// The same alarms are raised and cleared at the same times, whether control sees all readings or lends its watches.
func TestLoansChangeNoAlarm(t *testing.T) {
	t.Parallel()
	sources := []string{"fridge:a", "fridge:b", "pump:c"}
	for seed := range uint64(2) {
		random := rand.New(rand.NewPCG(seed, 0))
		plain, lent := newWorld(t, records.ProfileIoT2), newWorld(t, records.ProfileIoT2).newLeader()
		both := func(do func(*world)) {
			do(plain)
			do(lent.world)
		}
		both(func(w *world) {
			w.create(Rule{Above: new(8.0), Hysteresis: 2})
			w.create(Rule{Name: "delay", Above: new(5.0), For: 3 * time.Second})
			w.create(Rule{Name: "rate", Rate: new(100.0)})
			w.create(Rule{Name: "silence", Silent: 3 * time.Second})
			w.create(Rule{Name: "equals", Equals: "4", Type: "fridge"})
		})
		values := map[string]float64{}
		for range 300 {
			source := sources[random.IntN(len(sources))]
			switch n := random.IntN(100); {
			case n == 0:
				plain.Reload(plain.org)
				lent.crash()
			case n == 1:
				both(func(w *world) { w.edit(func(r *Rule) { r.Above = new(values[source]) }) })
			case n == 2:
				both(func(w *world) { require.OK(t, w.History.Delete(t.Context(), w.admin, w.org, source, "")) })
			case n < 25:
				plain.pass(1)
				lent.pass(1)
			default:
				if n < 45 {
					values[source] = float64(random.IntN(11))
				}
				late := []float64{0, 0, 0, 0, 0, 60}[random.IntN(6)]
				both(func(w *world) { w.second += 0.125 })
				readings := named(source, "celsius", at(plain.second, plain.second-late, values[source]))
				plain.record(readings)
				lent.record(readings, func() {})
			}
		}
		if got, want := lent.alarmLines(), plain.alarmLines(); !slices.Equal(got, want) || len(want) < 20 {
			t.Fatalf("seed %d: with loans\n%v\nwithout\n%v", seed, got, want)
		}
	}
}

func TestQuietReadingsNeedNoControl(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.group("cold", "fridge:b")
	for i, r := range []Rule{
		{Above: new(8.0)}, {Below: new(8.0)}, {Below: new(8.0), For: time.Hour}, {Rate: new(100.0)}, {Silent: time.Hour}, {Below: new(8.0), Group: "cold"},
	} {
		r.Name = fmt.Sprint(i)
		l.create(r)
	}
	l.pass(1)
	l.send("fridge:a", 1)
	require.OK(t, l.borrower.conn.Close())
	for range 5 {
		l.send("fridge:a", 1)
		l.pass(1)
	}
}

func TestChangesDuringALeadersBatch(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.group("cold", "fridge:a")
	l.record(named("fridge:a", "celsius", untimed(l.second, 9)), func() { l.create(Rule{Above: new(8.0), Group: "cold"}) })
	l.want("fridge:a active")
	l.pass(1)
	l.send("fridge:b", 1)
	l.second++
	l.record(named("fridge:b", "celsius", untimed(l.second, 9)), func() {
		require.OK(t, l.Devices.ChangeGroupDevices(t.Context(), l.admin, l.org, "cold", names("fridge:b"), nil))
		l.second += 3600
		l.world.pass(1)
	})
	l.want("fridge:a active", "fridge:b active")
}

// In ThingsBoard, a node with a stale time of activity declared a device silent (#16016), and a
// reading just after the alarm did not clear it (#7909).
func TestSilenceWithALeader(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.create(Rule{Silent: 5 * time.Second})
	l.send("fridge:a", 1)
	l.pass(4)
	l.send("fridge:a", 1) // only the leader knows
	l.crash()
	l.pass(4)
	l.want()
	l.send("fridge:a", 1)
	l.pass(5)
	l.want("fridge:a active")
	l.send("fridge:a", 1)
	l.want("fridge:a cleared")
}

// After a change of layout, an event with QoS 0 can overtake those that wait in the device's former partition.
func TestBacklogInAnotherPartition(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	former, present := w.newLeader(), w.newLeader()
	former.borrower.began = math.MaxInt64
	w.create(Rule{Above: new(8.0)})
	present.send("fridge:a", 1)
	former.send("fridge:a", 9)
	present.send("fridge:a", 1)
	w.want("fridge:a cleared")
}

// What control does for a rule must not grow with the devices that the rule does not cover.
func TestUncoveredDevicesNeedNoControl(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.batch = 1 // rules load in the background, as with a large fleet
	l.group("cold", "fridge:a", "fridge:b")
	for _, source := range []string{"fridge:a", "fridge:b", "pump:c"} {
		l.send(source, 1)
	}
	l.create(Rule{Above: new(8.0), Group: "cold"})
	l.send("fridge:a", 1)
	l.pass(1)
	if recalled := l.lender.(*lender).recalled; len(recalled) > 0 {
		t.Errorf("watches that were never lent are recalled: %v", recalled)
	}
	l.send("fridge:b", 1)
	require.OK(t, l.Devices.ChangeGroupDevices(t.Context(), l.admin, l.org, "cold", nil, names("fridge:b")))
	l.second += 3600
	l.pass(1)
	l.send("fridge:a", 1)
	require.OK(t, l.borrower.conn.Close())
	l.send("pump:c", 9)
	l.send("fridge:b", 9)
}

func TestGroupTooLargeToSend(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.maxListed = 1
	l.group("cold", "fridge:a")
	l.create(Rule{Above: new(8.0), Group: "cold"})
	for _, source := range []string{"fridge:b", "pump:c"} { // the first makes the group too large
		l.send(source, 1)
		require.OK(t, l.Devices.ChangeGroupDevices(t.Context(), l.admin, l.org, "cold", names(source), nil))
		l.second += 3600
		l.pass(1)
		l.send(source, 9)
	}
	l.want("fridge:b active", "pump:c active")
	if l.borrower.byChannel["celsius"][0].members != nil {
		t.Error("the borrower has the members")
	}
	l.send("pump:d", 9)
	require.OK(t, l.borrower.conn.Close())
	l.send("pump:d", 9) // this needs no control
}

func TestHistoryDeletedDuringALeadersBatch(t *testing.T) {
	t.Parallel()
	l, ctx := newWorld(t, records.ProfileIoT2).newLeader(), t.Context()
	l.create(Rule{Silent: 2 * time.Second})
	readings := named("fridge:a", "celsius", untimed(l.second, 1))
	l.record(readings, func() {})
	require.OK(t, l.History.Delete(ctx, l.admin, l.org, "fridge:a", ""))
	require.OK(t, l.borrower.Stored(ctx, readings, l.lender.Changed()))
	l.pass(4)
	l.want()
}

// When a rule moved to another of Mimir's rulers, its delay began again (#2888), or its alert was resolved and fired again (#9902).
func TestAlarmOutlastsItsLeaders(t *testing.T) {
	t.Parallel()
	l := newWorld(t, records.ProfileIoT2).newLeader()
	l.create(Rule{Below: new(0.0), For: 6 * time.Second})
	l.send("fridge:a", 1)
	for i := range 6 {
		l.send("fridge:a", -1)
		l.pass(2)
		l.crash()
		if i < 2 {
			l.want()
		} else {
			l.want("fridge:a active")
		}
	}
	l.send("fridge:a", 1)
	l.want("fridge:a cleared")
}

// In ThingsBoard, two messages of a device that were worked on side by side created an alarm twice (#5652).
// Here a batch is judged three times, because its leader fails, and then another.
func TestBatchThatIsJudgedAgain(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, records.ProfileIoT2), t.Context()
	own, other := w.newLeader(), w.newLeader()
	w.create(Rule{Above: new(8.0)})
	own.send("fridge:a", 1)
	other.send("fridge:b", 1)
	w.second = 3
	readings := named("fridge:a", "celsius", untimed(1, 9), untimed(2, 1), untimed(3, 9))
	require.OK(t, own.borrower.Observe(ctx, readings, own.lender.Changed()))
	own.crash()
	own.record(readings, other.crash)
	w.want("fridge:a cleared", "fridge:a active")
}
