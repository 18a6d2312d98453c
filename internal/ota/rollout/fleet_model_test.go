package rollout

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam"
)

// repaired is a version that no rollout has, and that is newer than all of theirs.
const repaired = "9"

// A unit is the truth about a device of the fleet model.
type unit struct {
	runs   string
	staged string // installed, and waits for a reboot
	told   string // the last evidence that the server has had
	owes   string // hawkBit: "success" or "failure", to be reported after the boot
	booted bool   // it has started, and not yet named its version
	asleep bool
	online bool
	inUse  bool // it has had a file, and has not named a version since

	origin  string // what it came with, or was last flashed with
	safeFor int    // it was repaired after this many rollouts had begun, none of which may change it
}

// fresh is a device from the factory.
var fresh = unit{runs: "1", origin: "1", booted: true}

// A release is what the operator has done with one rollout.
type release struct {
	id, version string
	devices     []int
	everyDevice bool // it keeps the type on the version
	cancelled   bool
}

// A fleetModel mixes rollouts, cancellations and rollbacks with the mishaps of devices that speak one protocol.
type fleetModel struct {
	*world
	via       string
	random    *rand.Rand
	units     []unit
	releases  []release
	calm      bool
	inBatches bool // orders reach the devices a few at a time
	downloads int
	timeline  []string
}

func (m *fleetModel) chance(percent int) bool { return !m.calm && m.random.IntN(100) < percent }

func (m *fleetModel) note(format string, args ...any) {
	m.timeline = append(m.timeline, fmt.Sprintf(format, args...))
}

// visit lets a device that is awake ask for updates, or obey.
func (m *fleetModel) visit(i int) {
	u := &m.units[i]
	if u.asleep {
		return
	}
	m.note("%d visits with %s", i, u.runs)
	switch m.via {
	case HTTPS:
		u.told, u.inUse = u.runs, u.staged != ""
		if version := m.next(i, u.runs); version != "" && u.staged == "" && m.fetch(i, version) == nil {
			m.receives(i, version)
		}
	case HawkBit:
		m.visitHawkBit(i)
	case Watson:
		m.visitWatson(i)
	}
}

func (m *fleetModel) visitHawkBit(i int) {
	u := &m.units[i]
	if u.staged != "" {
		m.ddi(i)
		return
	}
	if u.owes != "" { // SWUpdate reports on the action that its poll shows
		if action := m.ddi(i).Install; action.ID != 0 {
			m.note("%d reports %s for %s", i, u.owes, action.Version)
			m.closes(i, action.ID, strings.TrimPrefix(u.owes, "success"))
		}
		u.owes = ""
	}
	if u.booted {
		require.OK(m.t, m.Runs(m.t.Context(), m.device(i), m.name, u.runs))
		u.told, u.booted, u.inUse = u.runs, false, false
	}
	switch o := m.ddi(i); {
	case o.Cancel != 0:
		require.OK(m.t, m.Cancelled(m.t.Context(), m.device(i), o.Cancel))
	case o.Install.ID != 0 && m.fetch(i, o.Install.Version) == nil:
		m.receives(i, o.Install.Version)
	}
}

func (m *fleetModel) visitWatson(i int) {
	u := &m.units[i]
	if u.staged != "" {
		return
	}
	if !u.online {
		m.connects(i, true)
		m.manages(i, u.runs)
		u.online, u.told, u.inUse = true, u.runs, false
	}
	version := m.obeys(i)
	if version == "" {
		return
	}
	m.receives(i, version)
	if u.staged != "" && m.chance(50) {
		m.note("%d reports a success before its reboot", i)
		m.notifies(i, 0, 0)
		m.after(0, "")
		u.told = "" // either version may be shown
	}
}

// receives installs a file, unless the power fails.
func (m *fleetModel) receives(i int, version string) {
	u := &m.units[i]
	if u.runs == repaired && u.told == repaired && u.safeFor == len(m.releases) {
		m.t.Fatalf("device %d has got a newer version by other means, and is sent %s", i, version)
	}
	m.downloads++
	u.inUse = true
	if m.chance(12) {
		m.note("%d loses power while it installs %s", i, version)
		m.restarts(i)
		return
	}
	m.note("%d installs %s", i, version)
	u.staged = version
}

func (m *fleetModel) restarts(i int) {
	u := &m.units[i]
	if u.online {
		m.connects(i, false)
	}
	u.staged, u.booted, u.online = "", true, false
}

func (m *fleetModel) reboot(i int) {
	u := &m.units[i]
	if u.staged == "" {
		return
	}
	u.owes = "failure"
	if !m.chance(6) { // or its boot loader falls back
		u.runs, u.owes = u.staged, "success"
	}
	m.note("%d reboots into %s", i, u.runs)
	m.restarts(i)
}

func (m *fleetModel) mishap(i int) {
	u := &m.units[i]
	switch n := m.random.IntN(10); {
	case n < 5:
		u.asleep = !u.asleep
		m.note("%d is asleep: %v", i, u.asleep)
		if u.online && u.staged == "" {
			m.sleeps(i)
			u.online = false
		}
	case n < 8:
		u.runs = []string{"1", "2", "3", repaired, repaired}[m.random.IntN(5)]
		u.owes, u.origin, u.safeFor = "", u.runs, -1
		// With a file on it, a new name may be that of the file. If it was known to run it, a rollout may be meant to replace it.
		if !u.inUse && u.told != repaired && !slices.Contains(m.timeline, fmt.Sprintf("%d visits with %s", i, repaired)) {
			u.safeFor = len(m.releases)
		}
		m.note("%d is flashed with %s", i, u.runs)
		m.restarts(i)
	case n < 9:
		m.note("%d is replaced", i)
		m.restarts(i)
		require.OK(m.t, m.Presence.Write(m.t.Context()))
		m.deletes(fmt.Sprint(i))
		for j := range m.releases {
			m.releases[j].devices = slices.DeleteFunc(m.releases[j].devices, func(other int) bool { return other == i })
		}
		*u = fresh
		m.adds(i)
	case len(m.units) < 6:
		m.note("%d is added", len(m.units))
		m.units = append(m.units, fresh)
		m.adds(len(m.units) - 1)
	}
}

func (m *fleetModel) startRelease() {
	x := release{version: fmt.Sprint(1 + m.random.IntN(4)), everyDevice: m.chance(25)}
	plan := Plan{Artifact: m.name + "@" + x.version, Type: "pump", Keep: x.everyDevice, Fallback: "0.1", Soak: "0s", Phases: "100%"}
	if m.chance(40) {
		plan.Soak, plan.Phases = "1m", "1,100%"
	}
	some := !x.everyDevice && m.chance(30)
	for i := range m.units {
		if some && m.chance(50) {
			continue
		}
		x.devices = append(x.devices, i)
		if some {
			plan.Devices = append(plan.Devices, m.device(i).ID)
		}
	}
	if len(x.devices) == 0 {
		return
	}
	r, err := m.Start(m.t.Context(), m.admin, m.org, plan)
	if errs.CodeOf(err) == errs.Conflict { // a device is in the middle of another
		return
	}
	require.OK(m.t, err)
	m.note("the operator starts %s: %s for %v, keep %v, soak %s", r.ID, x.version, x.devices, x.everyDevice, plan.Soak)
	x.id, m.id = r.ID, r.ID
	m.releases = append(m.releases, x)
}

func (m *fleetModel) get(x release) Rollout {
	r, err := m.Get(m.t.Context(), m.admin, m.org, x.id)
	require.OK(m.t, err)
	return r
}

func (m *fleetModel) rows(x release) map[string]Target {
	all, _, err := m.Targets(m.t.Context(), m.admin, m.org, x.id, "", iam.Page{Limit: 100})
	require.OK(m.t, err)
	byID := map[string]Target{}
	for _, t := range all {
		byID[t.Device] = t
	}
	return byID
}

func (m *fleetModel) operate(x *release, order string) {
	if !m.get(*x).Allows(order) {
		return
	}
	m.note("the operator orders %s for %s", order, x.id)
	_, err := m.Control(m.t.Context(), m.admin, m.org, x.id, Control{Do: order})
	require.OK(m.t, err)
	x.cancelled = order == "cancel"
}

func (m *fleetModel) step() {
	i, pause := m.random.IntN(len(m.units)), 20*time.Second
	if m.inBatches {
		m.batch = 2
	}
	recent := &m.releases[max(0, len(m.releases)-1-m.random.IntN(5)/2)]
	switch n := m.random.IntN(100); {
	case n < 42:
		m.visit(i)
	case n < 66:
		m.reboot(i)
	case n < 76:
		m.mishap(i)
	case n < 79:
		m.note("two hours pass")
		pause = 2 * time.Hour
	case n < 81:
		m.note("the server restarts")
		m.restart()
	case n < 87:
		m.startRelease()
	case n < 90:
		m.operate(recent, "cancel")
	case n < 94:
		m.operate(recent, "back")
	default:
		m.operate(recent, "resume")
	}
	if m.chance(30) { // before an order has reached every device
		m.visit(m.random.IntN(len(m.units)))
	}
	m.check(pause)
}

// check lets time pass, and compares every status with the evidence.
func (m *fleetModel) check(pause time.Duration) {
	for progress := true; progress; {
		var err error
		progress, err = m.processBacklogs(m.t.Context())
		require.OK(m.t, err)
	}
	require.OK(m.t, m.repeatChoices(m.t.Context(), false))
	m.after(pause, "")
	for _, x := range m.releases {
		r, rows := m.get(x), m.rows(x)
		for i, u := range m.units {
			t, included := rows[fmt.Sprint(i)]
			if !included {
				continue
			}
			has := t.Runs == x.version
			var wrong string
			switch {
			case t.Runs != "" && u.told != "" && t.Runs != u.told:
				wrong = "shows another version than the device has named"
			case t.showsVersion() && !has, t.State == Reverted && has:
				wrong = "shows a state that its version contradicts"
			case r.State == Done && !has && t.Reason == "" && t.State != Superseded:
				wrong = "is done, and does not name the device"
			case r.State == RolledBack && has && t.Phase > 0 && t.Reason == "" && t.State != Current:
				wrong = "is rolled back, and does not name the device"
			default:
				continue
			}
			m.t.Fatalf("rollout %s of %s, which is %s, %s: %+v is %+v", x.id, x.version, r.State, wrong, t, u)
		}
	}
}

// rest lets all devices behave until nothing happens any more.
func (m *fleetModel) rest() {
	m.calm = true
	m.note("all is calm")
	for i := range m.units {
		m.units[i].asleep = false
	}
	for quiet, rounds := 0, 0; quiet < 7; rounds++ {
		if rounds == 100 {
			m.t.Fatal("the fleet does not come to rest")
		}
		before := m.downloads
		for j := range m.releases {
			if r := m.get(m.releases[j]); r.State == Halted {
				m.operate(&m.releases[j], "resume")
			}
		}
		for i := range m.units {
			m.reboot(i)
			m.visit(i)
		}
		pause := 2 * time.Minute
		if quiet == 2 { // for updates that came to nothing
			pause = 24 * time.Hour
		}
		m.check(pause)
		quiet++
		if m.downloads > before {
			quiet = 0
		}
	}
}

// checkAtRest works out plainly what each device should run.
func (m *fleetModel) checkAtRest() {
	for _, x := range m.releases {
		if r := m.get(x); r.Open() && (r.State != RollingBack || r.Devices[Stuck] == 0) {
			m.t.Errorf("rollout %s does not end: %s %v %s", x.id, r.State, r.Devices, r.Reason)
		}
	}
	for i, u := range m.units {
		m.checkDeviceAtRest(i, u)
		d, err := m.Devices.Device(m.t.Context(), m.admin, m.org, "pump", fmt.Sprint(i))
		require.OK(m.t, err)
		if d.Info.FirmwareVersion != u.runs {
			m.t.Errorf("device %d runs %s, and is listed with %s", i, u.runs, d.Info.FirmwareVersion)
		}
	}
}

func (m *fleetModel) isTakenBack(version string) bool {
	return slices.ContainsFunc(m.releases, func(x release) bool { return x.version == version && m.get(x).goesBack() })
}

func (m *fleetModel) checkDeviceAtRest(i int, u unit) {
	var holder Target
	want, isStuck, isWithdrawn, wasCancelled := "", false, false, false
	for _, x := range m.releases {
		r := m.get(x)
		t, included := m.rows(x)[fmt.Sprint(i)]
		stands := !x.cancelled && !r.goesBack()
		if !included && (slices.Contains(x.devices, i) || x.everyDevice && stands) {
			m.t.Errorf("rollout %s lacks device %d", x.id, i)
		}
		switch {
		case !included:
		case stands && strings.HasSuffix(t.released, "has taken this version back"):
			if t.Runs != x.version && t.Reason == "" {
				m.t.Errorf("rollout %s does not say why it has let go of %+v", x.id, t)
			}
		case stands:
			want, holder, wasCancelled = x.version, t, false
		case x.version != u.runs:
		case x.cancelled:
			wasCancelled = true
		default:
			isWithdrawn = u.runs != u.origin && (u.runs != fresh.runs || !m.isTakenBack(u.origin)) // otherwise there may be nothing better
			isStuck = isStuck || t.State == Stuck
		}
	}
	switch {
	case u.runs == want, isStuck:
	case isWithdrawn:
		m.t.Errorf("device %d keeps the withdrawn version %s", i, u.runs)
	case want == "":
	case !wasCancelled && !newer(u.runs, want):
		m.t.Errorf("device %d runs %s and should run %s: %+v", i, u.runs, want, holder)
	case holder.Reason == "":
		m.t.Errorf("device %d is left with %s in silence: %+v", i, u.runs, holder)
	}
}

// Whatever rollouts are started, cancelled and taken back, and whatever happens to devices meanwhile, no status is false.
// At rest, each device runs what the rollouts that stand say, or is listed as a problem.
func TestFleetModelInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	t.Parallel()
	for _, via := range []string{HTTPS, HawkBit, Watson} {
		t.Run(via, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			for seed := range uint64(*modelSeeds) { //nolint:gosec // a count
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
					w.t = t
					m := &fleetModel{world: w, via: via, inBatches: seed%2 == 1, random: rand.New(rand.NewPCG(seed, 2))} //nolint:gosec // it must be repeatable
					m.run()
				})
			}
		})
	}
}

func (m *fleetModel) run() {
	defer func() {
		if m.t.Failed() {
			m.t.Log(strings.Join(m.timeline, "\n"))
		}
	}()
	m.fleet(3)
	m.push("0.1")
	m.push("4")
	m.units = slices.Repeat([]unit{fresh}, 3)
	for len(m.releases) == 0 {
		m.startRelease()
	}
	for range 120 {
		m.step()
	}
	m.rest()
	m.checkAtRest()
}
