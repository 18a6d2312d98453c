package rollout

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
)

var modelSeeds = flag.Int("model.seeds", 12, "how many random fleets each model runs")

// A simDevice is the truth about a device. It behaves as an ESP32 does, or as SWUpdate.
type simDevice struct {
	hawkBit bool
	runs    string
	staged  string // installed, and waits for a reboot
	owes    string // SWUpdate's report after a boot: "success" or "failure"
	told    string // what it ran when the server last heard a version or a result from it
	got     int64  // the last action whose file it has had
	closed  int64  // the last action that it has reported on
	resets  int
}

// A model drives random devices through a rollout from version 1 to 2.
type model struct {
	*world
	random   *rand.Rand
	devices  []simDevice
	broken   bool // version 2 does not boot on device 0
	ordered  bool // the operator has rolled it back
	calm     bool // nothing goes wrong any more
	timeline []string
}

func (m *model) chance(percent int) bool { return !m.calm && m.random.IntN(100) < percent }

func (m *model) note(format string, args ...any) {
	m.timeline = append(m.timeline, fmt.Sprintf(format, args...))
}

// poll is one visit of a device to the server.
func (m *model) poll(i int) {
	d := &m.devices[i]
	if !d.hawkBit {
		d.told = d.runs
		version := m.next(i, []string{"", "v"}[i%2]+d.runs)
		if version != "" && d.staged == "" {
			m.download(i, version, 0)
		}
		return
	}
	o, owes := m.ddi(i), d.owes
	d.owes = "" // SWUpdate tries once, at its start
	action := o.Install.ID
	switch {
	case o.Cancel != 0:
		m.note("%d cancels", i)
		require.OK(m.t, m.Cancelled(m.t.Context(), m.device(i), o.Cancel))
	case action == 0, d.staged != "":
	case owes != "":
		m.note("%d reports %s", i, owes)
		m.closes(i, action, strings.TrimPrefix(owes, "success"))
		d.told, d.closed = d.runs, action
	case action != d.got && m.chance(20):
		m.note("%d lies", i)
		m.closes(i, action, "")
	default:
		m.download(i, o.Install.Version, action)
	}
}

// download fetches a file and installs it, unless something gets in between.
func (m *model) download(i int, version string, action int64) {
	d := &m.devices[i]
	err := m.request(i, version)
	switch {
	case err != nil:
	case m.chance(15):
		m.note("%d loses power while it downloads %s", i, version)
		return
	case m.chance(15):
		m.note("the server restarts while %d downloads %s", i, version)
		m.restart()
	case m.finish(i, version) == nil:
		d.got = action
		if m.chance(10) {
			m.note("%d loses power before it installs %s", i, version)
			return
		}
		m.note("%d installs %s", i, version)
		d.staged = version
		return
	}
	if d.hawkBit {
		m.note("%d reports a broken download of %s", i, version)
		m.closes(i, action, "the connection was closed")
	}
}

func (m *model) reboot(i int) {
	d := &m.devices[i]
	if d.staged == "" {
		return
	}
	d.owes = "failure"
	if !m.broken || i != 0 || d.staged != "2" {
		d.runs, d.owes = d.staged, "success"
	}
	m.note("%d reboots into %s", i, d.runs)
	d.staged = ""
}

// mishap is a reset or a repeated report. A reset comes only after the device has stopped being watched.
func (m *model) mishap(i int, r Rollout) {
	d := &m.devices[i]
	switch {
	case d.closed != 0:
		m.note("%d repeats an old report", i)
		m.closes(i, d.closed, "")
	case !d.hawkBit && d.resets < maxFallbacks-1 && m.targets()[i].State == Healthy && r.Phase == len(r.Phases):
		m.note("%d is reset", i)
		d.runs = "1"
		d.resets++
	}
}

func (m *model) operate(r Rollout, order string) {
	if r.Allows(order) {
		m.note("the operator orders %s", order)
		m.order(Control{Do: order})
		m.ordered = m.ordered || order == "back"
	}
}

func (m *model) step(r Rollout) Rollout {
	i, pause := m.random.IntN(len(m.devices)), time.Second
	switch n := m.random.IntN(100); {
	case n < 55:
		m.poll(i)
	case n < 72:
		m.reboot(i)
	case n < 78:
		m.mishap(i, r)
	case n < 85:
		m.note("two hours pass")
		pause = 2 * time.Hour
	case n < 88:
		m.note("the server restarts")
		m.restart()
	case n < 90:
		m.operate(r, "pause")
	case n < 99:
		m.operate(r, "resume")
	case m.chance(50):
		m.operate(r, "back")
	}
	return m.check(pause)
}

// check lets time pass, and compares what the server shows with the truth.
func (m *model) check(pause time.Duration) Rollout {
	r := m.after(pause, "")
	if r.goesBack() && !m.ordered && !m.broken {
		m.t.Fatalf("a good version is rolled back: %s", r.Reason)
	}
	if busy := r.Devices[Updating] + r.Devices[Reverting]; busy > r.Plan.Parallel {
		m.t.Fatalf("%d devices update at a time", busy)
	}
	for i, t := range m.targets() {
		d := m.devices[i]
		if t.Runs != "" && bare(t.Runs) != d.told {
			m.t.Fatalf("device %d is shown to run %s, but is %+v", i, t.Runs, d)
		}
		if slices.Contains([]string{Watching, Healthy, Current}, t.State) && d.told != "2" || t.State == Reverted && d.told != "1" {
			m.t.Fatalf("device %d is shown as %s, but is %+v", i, t.State, d)
		}
	}
	return r
}

// settle lets all devices behave, and checks where they end.
func (m *model) settle(r Rollout) {
	m.calm = true
	m.note("all is calm")
	for range 4 * len(m.devices) {
		if r.State == Halted && m.broken {
			m.operate(r, "back")
		}
		r = m.check(time.Second)
		m.operate(r, "resume")
		for i := range m.devices {
			m.reboot(i)
			m.poll(i)
		}
		r = m.check(time.Second)
	}
	want := map[string]string{Done: "2", RolledBack: "1"}[r.State]
	for i, t := range m.targets() {
		d := m.devices[i]
		if d.runs != want || t.Runs != "" && bare(t.Runs) != d.runs {
			m.t.Errorf("the rollout is %s, and device %d is shown as %+v, but is %+v", r.State, i, t, d)
		}
	}
}

// Devices lie, reboot late, vanish, lose power and are reset, while the server restarts and
// an operator gives orders. What the server shows stays true, and the fleet ends on one version.
func TestModelInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	t.Parallel()
	w := newWorld(t)
	for seed := range uint64(*modelSeeds) { //nolint:gosec // a count
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w.t = t
			m := &model{world: w, random: rand.New(rand.NewPCG(seed, 1)), broken: seed%4 == 3} //nolint:gosec // it must be repeatable
			defer func() {
				if t.Failed() {
					t.Log(strings.Join(m.timeline, "\n"))
				}
			}()
			for range 5 {
				m.devices = append(m.devices, simDevice{hawkBit: m.chance(50), runs: "1"})
			}
			w.fleet(len(m.devices))
			w.start("2", Plan{Phases: "2,100%", Soak: "0s", Fallback: "1", Parallel: 3, MaxFailures: "0"})
			r := m.check(0)
			for range 150 {
				r = m.step(r)
			}
			m.settle(r)
		})
	}
}

// The table names only known states, and a device can reach each of them.
func TestTransitions(t *testing.T) {
	t.Parallel()
	reached := []string{Waiting}
	for i := 0; i < len(reached); i++ {
		for _, next := range transitions[reached[i]] {
			if !slices.Contains(reached, next) {
				reached = append(reached, next)
			}
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(reached)), slices.Sorted(slices.Values(DeviceStates()))) {
		t.Errorf("devices can reach %v", reached)
	}
}
