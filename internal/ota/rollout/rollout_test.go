package rollout

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

const soak = 10 * time.Minute

var scenarios = map[string]func(*world){
	"phases wait for health, and offline devices come later": func(w *world) {
		w.start("2", Plan{Phases: "1,50%,100%"})
		w.installs(3, "1", "2", "")
		w.polls(3, "2", "")
		w.after(soak, "running 1 [waiting:3 watching:1]")
		w.polls(0, "1", "")
		w.polls(3, "2", "")
		w.after(0, "running 2 [healthy:1 waiting:3]")
		w.connects(0, true)
		w.installs(0, "1", "2", "")
		w.after(soak-time.Second, "running 2")
		w.after(time.Second, "running 3")
		w.after(1000*time.Hour, "running 3 [healthy:2 waiting:2]")
		w.polls(1, "2", "")
		w.connects(2, true)
		w.installs(2, "1", "2", "")
		w.after(soak, "done 3 [current:1 healthy:3]")
	},
	"one slot goes to one device": func(w *world) {
		w.start("2", Plan{Phases: "100%", Parallel: 1})
		var all sync.WaitGroup
		var offers atomic.Int64
		for i := range 4 {
			all.Go(func() { offers.Add(int64(len(w.next(i, "1")))) })
		}
		all.Wait()
		if offers.Load() != 1 {
			w.t.Errorf("%d offers", offers.Load())
		}
		w.after(2*time.Hour, "running 1 [waiting:4]") // it never downloaded
	},
	"a failure takes everybody back who can": func(w *world) {
		w.start("2", Plan{Phases: "100%"})
		w.installs(0, "1", "2", "")
		w.installs(1, "0.9", "2", "")
		w.polls(2, "1", "2")
		w.installs(3, "1", "2", "flash\x00 full")
		w.after(0, "rolling_back 1 [failed:1 to_revert:2 updating:1] device 3: flash? full")
		w.refused(w.fetch(2, "2"), "no rollout offers")
		w.installs(0, "2", "1", "")
		w.after(0, "rolling_back 1 [failed:1 reverted:1 skipped:1 stuck:1] device 3: flash? full; some devices cannot go back")
	},
	"a silent device fails, and goes back when it turns up": func(w *world) {
		w.start("2", Plan{Fallback: "1"})
		w.polls(0, "", "2")
		require.OK(w.t, w.fetch(0, "2"))
		w.after(61*time.Minute, "no result within 1h")
		w.after(0, "halted")
		w.order(Control{Do: "back"})
		w.after(0, "rolled_back")
		w.installs(0, "2", "1", "")
	},
	"a disconnect counts, but not while the server is down": func(w *world) {
		w.start("2", Plan{})
		w.connects(0, true)
		w.installs(0, "1", "2", "")
		w.connects(0, false)
		w.started = w.now.Add(time.Hour)
		w.after(61*time.Minute, "running 1 [waiting:3 watching:1]")
		w.after(2*time.Minute, "disconnected for more than 2m")
	},
	"a healthy device is watched until its phase ends": func(w *world) {
		w.start("2", Plan{Phases: "2,100%"})
		w.connects(0, true)
		w.installs(0, "1", "2", "")
		w.after(soak, "running 1 [healthy:1")
		w.connects(0, false)
		w.after(soak, "halted")
	},
	"a machine that is switched off during the soak only halts the rollout": func(w *world) {
		w.start("2", Plan{Phases: "100%"})
		for i := range 4 {
			w.connects(i, true)
			w.installs(i, "1", "2", "")
		}
		w.connects(0, false)
		w.after(3*time.Minute, "halted 1 [failed:1 watching:3] device 0: disconnected")
		w.polls(1, "2", "")
		w.connects(0, true)
		w.order(Control{Do: "resume"})
		w.after(soak, "done")
	},
	"so does one that uses no MQTT": func(w *world) {
		w.start("2", Plan{})
		w.installs(0, "1", "2", "")
		w.after(2*time.Hour, "halted 1 [failed:1 waiting:3] device 0: stopped asking")
	},
	"so does an alarm for silence": func(w *world) {
		w.start("2", Plan{})
		w.installs(0, "1", "2", "")
		w.raises(0, alarm.Rule{Name: "Gone", Silent: time.Minute})
		w.after(0, `halted 1 [failed:1 waiting:3] device 0: raised the alarm "Gone"`)
	},
	"an alarm for a reading rolls back": func(w *world) {
		w.start("2", Plan{})
		w.installs(0, "1", "2", "")
		w.raises(0, alarm.Rule{Name: `"silent":`, Equals: "silent"})
		w.after(0, "rolling_back")
	},
	"a machine that returns with its old version was not just switched off": func(w *world) {
		w.start("2", Plan{Phases: "100%", MaxFailures: "1"})
		w.connects(0, true)
		w.installs(0, "1", "2", "")
		w.connects(0, false)
		w.after(3*time.Minute, "running 1 [failed:1")
		w.polls(0, "1", "")
		w.installs(1, "1", "2", "")
		w.installs(2, "1", "2", "no")
		w.after(0, "rolling_back")
	},
	"boot loop, old version, silence, and resuming": func(w *world) {
		w.start("2", Plan{OnFailure: "halt"})
		w.installs(0, "1", "2", "")
		for _, want := range []string{"running", "running", "running", "reconnected 4 times"} {
			w.connects(0, true)
			w.after(time.Second, want)
		}
		w.order(Control{Do: "resume", SkipFailed: true})
		w.installs(1, "1", "2", "")
		w.polls(1, "1", "")
		w.after(0, "halted 1 [failed:1 skipped:1 waiting:2] device 1: runs 1 again")
		w.order(Control{Do: "resume"})
		w.installs(1, "1", "2", "")
		w.after(2*time.Hour, "stopped asking")
	},
	"a tolerated failure opens no phase": func(w *world) {
		w.start("2", Plan{MaxFailures: "1"})
		w.installs(0, "1", "2", "no")
		w.polls(0, "2", "")
		w.after(soak, "running 1")
		w.installs(1, "1", "2", "no")
		w.after(0, "2 devices failed")
	},
	"a latecomer only halts a proven release": func(w *world) {
		w.start("2", Plan{Phases: "100%", Soak: "0s"})
		for i := range 3 {
			w.installs(i, "1", "2", "")
		}
		w.after(0, "healthy:3")
		w.after(2*proven, "running")
		w.installs(3, "1", "2", "no")
		w.after(0, "halted")
		old := w.id
		w.start("2", Plan{})
		w.after(0, "[current:3 waiting:1]")
		w.id = old
		w.after(0, "cancelled")
	},
	"maintenance window": func(w *world) {
		w.start("2", Plan{Window: "02:00-04:00", Soak: "0s"})
		if got := w.after(0, "running").Waits; got != "the maintenance window, 02:00-04:00 UTC" {
			w.t.Errorf("it waits for %q", got)
		}
		w.polls(0, "1", "")
		w.after(2*time.Hour, "running")
		w.installs(0, "1", "2", "")
		w.after(2*time.Hour, "running 3")
		w.polls(1, "1", "")
		w.order(Control{Do: "back"})
		w.polls(0, "2", "")
		w.order(Control{Do: "back", Now: true})
		w.polls(0, "2", "1")
	},
	"the next rollout takes over, and never goes back to a bad version": func(w *world) {
		w.start("2", Plan{})
		w.installs(0, "1", "2", "")
		_, err := w.Start(w.t.Context(), w.admin, w.org, Plan{Artifact: "fw", Devices: []string{"pump:0"}})
		w.refused(err, "in the middle of rollout")
		w.order(Control{Do: "back"})
		w.start("3", Plan{})
		w.installs(0, "2", "3", "")
		require.OK(w.t, w.artifacts.SetRetention(w.t.Context(), w.admin, w.org, artifact.RetentionRule{Name: "fw", Versions: 1}))
		_, err = w.artifacts.Get(w.t.Context(), w.admin, w.org, "fw", "2")
		w.refused(err, "was deleted")
		w.order(Control{Do: "back"})
		w.polls(0, "3", "1")
	},
	"a restore and a quarantine halt, and webhooks hear": func(w *world) {
		ctx := w.t.Context()
		ci := alert.Contact{Org: w.org, Name: "ci", URL: "https://hooks.example.com/", Events: "artifact.*, rollout.halted"}
		hook, _, err := w.Alerts.CreateWebhook(ctx, w.admin, ci)
		require.OK(w.t, err)
		w.start("2", Plan{})
		w.Restored = func(auth.OrgID) time.Time { return w.now.Add(1) }
		w.polls(0, "1", "")
		w.after(0, "restored from a backup")
		w.Restored = nil
		w.order(Control{Do: "resume"})
		_, err = w.artifacts.Quarantine(ctx, w.admin, w.org, "fw", "2", "bad")
		require.OK(w.t, err)
		w.polls(0, "1", "")
		w.after(0, "halted 1 [waiting:4] fw@2 is quarantined")
		sent, err := w.Alerts.Deliveries(ctx, w.admin, w.org, hook.ID, "", 10)
		events := map[string]int{}
		for _, d := range sent {
			events[d.Event()]++
		}
		if got := fmt.Sprint(events); got != "map[:3 artifact.quarantined:1 rollout.halted:2]" { // an alert, its all-clear, and another
			w.t.Error(got, err)
		}
	},
	"managed devices are told when they connect": func(w *world) {
		w.manageAll()
		w.start("2", Plan{})
		w.after(0, "[waiting:4]")
		w.connects(0, true)
		w.connects(1, true)
		w.after(0, "[updating:1 waiting:3]")
		w.order(Control{Do: "cancel"})
		w.exec(`UPDATE management_target SET status = 0`)
		w.after(0, "[skipped:4]")
	},
	"refusals": func(w *world) {
		ctx := w.t.Context()
		for want, p := range map[string]Plan{
			"choose the devices":  {},
			`group "x" not found`: {Groups: []string{"x"}},
			`type " " not found`:  {Type: " "},
			"another version":     {All: true, Fallback: "3"},
			"end with 100%":       {Phases: "1%,10%"},
			"rising":              {Phases: "10%,1%,100%"},
			"soak":                {Soak: "10"},
			"only via hawkbit":    {Confirm: true, Via: HTTPS},
			"time zone":           {Window: "1:00-2:00 Mars"},
		} {
			p.Artifact = "fw"
			_, err := w.Start(ctx, w.admin, w.org, p)
			w.refused(err, want)
		}
		key := func(role string) iam.Actor {
			app, _, err := w.Registry.Applications.CreateApplication(ctx, w.admin, records.Application{Org: w.org, Name: role, Role: role})
			require.OK(w.t, err)
			return iam.Actor{Principal: auth.Principal{Org: w.org, Kind: auth.Application, ID: app.Key}}
		}
		_, err := w.Start(ctx, key(rbac.Reader), w.org, Plan{Artifact: "fw", All: true})
		w.refused(err, "device:manage")
		_, err = w.artifacts.Push(ctx, key(rbac.Application), artifact.Artifact{Org: w.org}, nil)
		w.refused(err, "artifact:write")
		w.refused(w.artifacts.DeleteRoots(ctx, key(rbac.Manager), w.org), "org:write")
		w.start("2", Plan{})
		w.refused(w.Report(ctx, Result{Device: w.device(0), Name: "fw", Version: "2", Failed: true}), "not asked")

		_, token, err := w.artifacts.CreateToken(ctx, w.admin, w.org, artifact.TokenTerms{Names: "*", Expires: w.now.Add(time.Hour)})
		require.OK(w.t, err)
		w.now = w.now.Add(time.Hour)
		_, err = w.artifacts.Authenticate(ctx, w.org, token, netip.IPv6Loopback())
		w.refused(err, "token expired at")
	},
}

func TestRollout(t *testing.T) {
	t.Parallel()
	play(t, scenarios)
}

// play runs each scenario with a new fleet of four.
func play(t *testing.T, scenarios map[string]func(*world)) {
	t.Helper()
	w := newWorld(t)
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			w.t = t
			w.fleet(4)
			scenario(w)
		})
	}
}

func (w *world) manageAll() {
	w.exec(`INSERT INTO managed_device (org, type, device, supports, dormant_at, active_at, firmware) SELECT org, type, id, 'firmwareActions', 0, 1, '{}' FROM device`)
}

// BenchmarkRollout takes 10,000 connected devices through three phases, without a network.
func BenchmarkRollout(b *testing.B) {
	const devices = 10_000
	for _, via := range []string{HTTPS, Watson} {
		b.Run(via, func(b *testing.B) {
			w, slowest := newWorld(b), map[string]time.Duration{}
			timed := func(what string, f func()) {
				began := time.Now()
				f()
				slowest[what] = max(slowest[what], time.Since(began))
				b.ReportMetric(slowest[what].Seconds()*1000, "ms/"+what)
			}
			for range b.N {
				w.fleet(devices)
				w.manageAll()
				for i := range devices {
					w.connects(i, true)
				}
				require.OK(w.t, w.Presence.Write(b.Context()))
				timed("start", func() { w.start("2", Plan{Via: via, Fallback: "1"}) })
				for i, state, rounds := 0, Running, 0; state == Running && rounds < 500; rounds++ {
					for ; i < devices && w.next(i, "1") != ""; i++ {
						w.installs(i, "1", "2", "")
					}
					w.exec(`UPDATE rollout_device SET fetched = 1 WHERE via = 'watson' AND state = 'updating' AND fetched = 0`)
					w.exec(`UPDATE management_target SET status = 0 WHERE status = 1`)
					timed("round", func() { state = w.after(time.Minute, "").State })
				}
				w.after(0, "done 3 [healthy:10000]")
				timed("back", func() { w.order(Control{Do: "back"}) })
				timed("takeover", func() { w.start("3", Plan{}) })
			}
		})
	}
}
