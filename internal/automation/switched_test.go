package automation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// horn returns an automation that switches the group acme for any lamp's alarm.
func horn() Definition {
	return Definition{Name: "horn", OnAlarm: "Warm", Command: "horn", Payload: "on", UntilCleared: "off", Group: "acme"}
}

func (w *world) join(group, lamp string) {
	require.OK(w.t, w.cfg.Devices.ChangeGroupDevices(w.ctx(), w.owner, w.org, group, []records.DeviceName{{Type: "lamp", ID: lamp}}, nil))
}

func (w *world) leave(group, lamp string) {
	require.OK(w.t, w.cfg.Devices.ChangeGroupDevices(w.ctx(), w.owner, w.org, group, nil, []records.DeviceName{{Type: "lamp", ID: lamp}}))
}

// restart replaces the Service by a new one, which has only the stored state.
func (w *world) restart() {
	batch := w.batch
	w.Service = New(w.cfg)
	w.batch = batch
}

// warnings returns the warnings of a request, and executes the runs that it has queued.
func (w *world) warnings(request func(context.Context) error) string {
	w.t.Helper()
	ctx, list := warning.Collect(w.ctx())
	require.OK(w.t, request(ctx))
	w.settle()
	return list.String()
}

func (w *world) replace(ctx context.Context, d Definition) error {
	return iamtest.Second(w.Replace(ctx, w.owner, w.org, "horn", d))
}

// endings are the requests after which the horn can no longer follow its alarm.
var endings = map[string]func(*world, context.Context, Definition) error{
	"delete": func(w *world, ctx context.Context, _ Definition) error { return w.Delete(ctx, w.owner, w.org, "horn") },
	"pause": func(w *world, ctx context.Context, _ Definition) error {
		return iamtest.Second(w.Pause(ctx, w.owner, w.org, "horn"))
	},
	"edit": func(w *world, ctx context.Context, d Definition) error {
		d.Group, d.UntilCleared = "rival", `{"other":true}`
		return w.replace(ctx, d)
	},
}

func TestDeviceThatLeavesIsSwitchedOff(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*world){
		"one leaves":    func(w *world) { w.leave("acme", "a2") },
		"all leave":     func(w *world) { w.leave("acme", "a1"); w.leave("acme", "a2") },
		"group deleted": func(w *world) { require.OK(t, w.cfg.Devices.DeleteGroup(w.ctx(), w.owner, w.org, "acme")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.batch = 1
			w.create(w.owner, horn())
			w.temperature(9, "r1")
			leave(w)
			w.restart()
			w.temperature(5, "r1")
			w.matches(w.sent("a1")+"/"+w.sent("a2")+"/"+w.sent("r1")+w.alerts(), "on off/on off/")
			w.matches(w.runs("horn"), "waiting: 2 queued / waiting: 2 queued[^/]*")
			require.OK(t, w.Delete(w.ctx(), w.owner, w.org, "horn"))
			w.matches(w.sent("a2"), "on off")
		})
	}
}

func TestStateIsSwitchedOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.create(w.owner, Definition{Name: "horn", OnAlarm: "Warm", State: `{"horn":"loud"}`, UntilCleared: `{"horn":"quiet"}`, Where: `disabled = false`})
	desired := func(lamp string) string {
		state := require.Value(w.cfg.Desired.Get(w.ctx(), w.owner, downlink.Device{Org: w.org, Type: "lamp", ID: lamp}))
		return fmt.Sprint(state.Desired)
	}
	w.temperature(9, "r1")
	w.matches(desired("a2"), ".*loud.*")
	w.exec(`UPDATE device SET disabled = TRUE WHERE id = 'a2'`)
	w.temperature(5, "r1")
	w.matches(desired("a2"), ".*quiet.*")
	w.temperature(9, "r1")
	w.matches(desired("a1"), ".*loud.*")
	require.OK(t, w.Delete(w.ctx(), w.owner, w.org, "horn"))
	w.matches(desired("a1"), ".*quiet.*")
}

func TestEndingSwitchesOff(t *testing.T) {
	t.Parallel()
	for name, end := range endings {
		for _, d := range []Definition{horn(), {Name: "horn", OnAlarm: "Warm", Command: "horn", Payload: "on", UntilCleared: "off"}} {
			t.Run(name+d.Group, func(t *testing.T) {
				t.Parallel()
				w := newWorld(t)
				w.batch = 1
				w.create(w.owner, d)
				w.temperature(9, "a1", "a2")
				require.OK(t, w.cfg.Devices.DeleteDevice(w.ctx(), w.owner, w.org, "lamp", "r1"))
				w.group("other", "r1")
				before := w.sent("a1")
				w.matches(w.warnings(func(ctx context.Context) error { return end(w, ctx, d) }), `.*"horn" switches off.*`)
				w.matches(w.sent("a1")+"/"+w.sent("a2")+"/"+w.sent("r1")+w.alerts(), before+" off/"+before+" off/")
			})
		}
	}
}

func TestHarmlessEditSwitchesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.create(w.owner, lights("taken", "18:00"))
	d := horn()
	w.create(w.owner, d)
	w.temperature(9, "r1")
	w.refused(w.replace(w.ctx(), Definition{Name: "taken", OnAlarm: "Warm", Command: "other"}), "already")
	d.ExpiresSeconds = 60
	require.OK(t, w.replace(w.ctx(), d))
	w.matches(w.sent("a1"), "on")

	w.measure(5, "r1")
	require.OK(t, w.takeAlarms(t.Context()))
	require.OK(t, w.startDue(t.Context()))
	d.Name = "hooter"
	require.OK(t, w.replace(w.ctx(), d)) // while its "off" is in the queue
	w.settle()
	w.matches(w.sent("a1"), "on off")
}

func TestNothingIsSentWithoutTheRight(t *testing.T) {
	t.Parallel()
	const staying = `.*stay on .*: lamp:a1, lamp:a2.*`
	for loss, lose := range map[string]func(*world){
		"demoted": func(w *world) { w.exec(`UPDATE member SET role = 'viewer' WHERE person = 'max'`) },
		"removed": func(w *world) {
			w.exec(`DELETE FROM member WHERE person = 'max'`)
			require.OK(t, w.sweep(w.t.Context()))
			w.matches(w.results("horn"), ".{lamp:a1 failed it stays switched on} {lamp:a2 .*")
		},
		"contained": func(w *world) {
			contain := func(ctx context.Context) error {
				return w.Ways()["automation"].SetDisabled(ctx, w.owner, w.org, "horn", true)
			}
			w.matches(w.warnings(contain), staying)
		},
	} {
		for name, end := range endings {
			t.Run(loss+" "+name, func(t *testing.T) {
				t.Parallel()
				w := newWorld(t)
				w.create(w.member("max", "member"), horn())
				w.temperature(9, "r1")
				lose(w)
				w.matches(w.warnings(func(ctx context.Context) error { return end(w, ctx, horn()) }), staying)
				w.matches(w.sent("a1")+w.sent("a2"), "onon")
			})
		}
	}
}

func TestFailedOffIsMadeUpFor(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.create(w.member("max", "member"), horn())
	w.temperature(9, "r1")
	w.leave("acme", "a2")
	w.exec(`UPDATE member SET role = 'viewer' WHERE person = 'max'`)
	w.temperature(5, "r1")
	w.matches(w.runs("horn")+w.alerts(), ".*failed: 2 left switched on; its owner may not.*failed")
	w.matches(w.results("horn"), ".{lamp:a1 failed it stays switched on} {lamp:a2 .*")
	require.OK(t, w.replace(w.ctx(), horn()))
	require.Value(w.Start(w.ctx(), w.owner, w.org, "horn", "", true))
	w.settle()
	w.matches(w.sent("a2"), "on off")
}

func TestLostOrNewDeviceGetsNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.group("third", "a3")
	w.join("acme", "a3")
	ann := w.member("ann", "member", "acme")
	w.create(ann, horn())
	w.create(ann, fan())
	w.temperature(9, "a1", "a2")
	w.leave("acme", "a2")
	require.OK(t, w.cfg.Devices.DeleteDevice(w.ctx(), w.owner, w.org, "lamp", "a3"))
	w.group("fourth", "a3")
	iamtest.CoreOf(w.registry).Forget(iam.Effect{Everyone: true})
	require.OK(t, w.sweep(t.Context()))
	w.matches(w.results("fan"), ".{lamp:a2 failed it stays switched on.*")
	w.temperature(5, "a1", "a2")
	w.matches(w.sent("a1")+"/"+w.sent("a2")+"/"+w.sent("a3"), "on on off off/on on/")
	w.matches(w.runs("horn"), ".*failed: 1 queued, 1 left switched on")
	w.matches(w.results("horn"), ".{lamp:a2 failed it stays switched on.*} {lamp:a1 queued.*")
}

// Whatever happens to the group, the automation and the server, no lamp is on once the alarm has cleared.
func TestNothingStaysOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.batch = 2
	w.group("pool", "p1", "p2", "p3")
	lamps := []string{"a1", "a2", "p1", "p2", "p3"}
	d := horn()
	w.create(w.owner, d)
	random := rand.New(rand.NewPCG(1, 110))
	for range 15 {
		w.measure(9, "r1")
		for range 8 {
			switch lamp := lamps[random.IntN(len(lamps))]; random.IntN(12) {
			case 0:
				w.join("acme", lamp)
			case 1:
				w.join("acme", lamp)
				w.leave("acme", lamp)
			case 2:
				d.Group = []string{"acme", "pool"}[random.IntN(2)]
				require.OK(t, w.replace(w.ctx(), d))
			case 3:
				require.Value(w.Pause(w.ctx(), w.owner, w.org, "horn"))
				require.Value(w.Resume(w.ctx(), w.owner, w.org, "horn"))
			case 4:
				require.OK(t, w.Delete(w.ctx(), w.owner, w.org, "horn"))
				w.create(w.owner, d)
			case 5:
				w.restart()
			default:
				require.OK(t, w.work(t.Context())) // one batch
			}
		}
		w.measure(5, "r1")
		for range 2 {
			w.settle()
			w.ahead.Add(int64(2 * limitedEvery))
		}
		for _, lamp := range lamps {
			w.matches(w.sent(lamp), "(.*off)?")
		}
	}
}

func TestMemoryOutlastsOldRuns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.create(w.owner, fan())
	w.temperature(9, "a1")
	stored := require.Value(readRecord(w.ctx(), w.db, w.org, x.ID))
	w.exec(`UPDATE automation_run SET check_at = 0`)
	require.OK(t, w.db.Update(w.ctx(), func(tx *store.Tx) error {
		for range keptRuns + 5 {
			r := stored.newRun(ByHand, time.Now())
			r.turn = 0
			require.OK(t, w.insertRun(w.ctx(), tx, r, nil))
		}
		return nil
	}))
	all, _, err := w.Runs(w.ctx(), w.owner, w.org, "fan", iam.Page{Limit: 1000})
	require.OK(t, err)
	w.matches(len(all), fmt.Sprint(keptRuns))
	require.OK(t, w.Delete(w.ctx(), w.owner, w.org, "fan"))
	w.matches(w.sent("a1"), "on off")
}
