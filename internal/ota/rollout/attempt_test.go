package rollout

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/mgmt"
)

// These are about what a device's reports and downloads prove.
var attempts = map[string]func(*world){
	"a success without a download does not count": func(w *world) {
		w.start("2", Plan{Phases: "100%", Soak: "0s"})
		first := w.ddi(0).Install.ID
		w.closes(0, first, "")
		w.shows(0, "updating  reported a success without downloading the file (try 1 of 5)")
		second := w.ddi(0).Install.ID
		if second <= first { // Zephyr would report on the same action again at once, for ever
			w.t.Errorf("action %d follows %d", second, first)
		}
		require.OK(w.t, w.fetch(0, "2"))
		w.closes(0, first, "") // a repetition proves nothing either
		w.shows(0, "updating")
		w.closes(0, second, "")
		w.after(0, "[healthy:1 waiting:3]")
		w.shows(0, "healthy 2 \n")

		w.polls(1, "1", "2")
		w.refused(w.Report(w.t.Context(), Result{Device: w.device(1), Name: "fw", Version: "2"}), "has not downloaded fw@2")
		w.shows(1, "updating 1")
	},
	"a managed device's success needs a download too": func(w *world) {
		w.manageAll()
		w.connects(0, true)
		w.start("2", Plan{})
		for range 3 * maxTries {
			w.after(time.Second, "")
			w.exec(`UPDATE management_target SET status = 0`)
		}
		w.after(0, "halted 1 [failed:1 waiting:3] device 0: reported a success without downloading the file (5 times)")
	},
	"a managed device is followed after its request has timed out": func(w *world) {
		w.manageAll()
		w.connects(0, true)
		w.start("2", Plan{Fallback: "1"})
		w.after(0, "updating:1")
		require.OK(w.t, w.fetch(0, "2"))
		w.exec(`UPDATE management_target SET status = 0`)
		w.after(0, "updating:1")
		w.exec(`UPDATE management_target SET status = $1`, int(mgmt.TimedOut))
		w.after(0, "halted 1 [failed:1")
		w.order(Control{Do: "back"})
		w.after(0, "rolled_back")
		w.describes(0, "v2")
		w.after(0, "rolling_back 1 [reverting:1")
	},
	"restarts of the server cost a device no try": func(w *world) {
		w.start("2", Plan{})
		for range 2 * maxTries {
			action := w.ddi(0).Install.ID
			require.OK(w.t, w.request(0, "2"))
			w.restart()
			w.closes(0, action, "Download failed: Transferred a partial file")
			w.after(0, "running 1 [updating:1")
		}
		w.shows(0, "after the server's restart")
	},
	"a download that broke behind a proxy is tried again": func(w *world) {
		w.start("2", Plan{})
		reasons := []string{"Download failed: Failure when receiving data", "ERROR channel_curl.c : Channel get operation failed (18): 'Transferred a partial file'"}
		for _, reason := range reasons {
			action := w.ddi(0).Install.ID
			require.OK(w.t, w.fetch(0, "2"))
			w.closes(0, action, reason)
			w.after(0, "running 1 [updating:1")
		}
	},
	"a power cut frees the slot, and the download starts again": func(w *world) {
		w.start("2", Plan{Soak: "0s"})
		w.polls(0, "1", "2")
		require.OK(w.t, w.request(0, "2"))
		w.after(2*time.Hour, "running 1 [waiting:4]")
		w.shows(0, "did not finish the download within 1h (try 1 of 5)")
		w.installs(0, "1", "2", "")
		w.after(0, "healthy:1")
		w.shows(0, "healthy 2 \n")
	},
	"an image that devices drop halts the rollout, and healthy devices stay": func(w *world) {
		w.start("2", Plan{Phases: "100%", Soak: "0s"})
		w.installs(0, "1", "2", "")
		for range maxTries + 1 {
			w.polls(1, "1", "2")
			require.OK(w.t, w.request(1, "2"))
		}
		w.after(0, "halted 1 [failed:1 healthy:1 waiting:2] device 1: broke the download off; the image may not be for this device (5 times)")
		w.order(Control{Do: "resume"})
		w.installs(1, "1", "2", "")
		w.after(0, "running 1 [healthy:2")
	},
	"an image that a device rejects after its header halts with the device's words": func(w *world) {
		w.start("2", Plan{})
		for range maxTries {
			action := w.ddi(0).Install.ID
			require.OK(w.t, w.request(0, "2"))
			w.closes(0, action, "HW compatibility not found")
		}
		w.after(0, "halted 1 [failed:1 waiting:3] device 0: HW compatibility not found (5 times)")
	},
	"a device that polls and never downloads halts the rollout": func(w *world) {
		w.start("2", Plan{})
		for range maxTries {
			w.ddi(0)
			w.after(40*time.Minute, "running")
			w.ddi(0)
			w.after(40*time.Minute, "")
		}
		w.after(0, "halted 1 [failed:1 waiting:3] device 0: keeps polling")
	},
	"a device that downloads in a loop fails": func(w *world) {
		w.start("2", Plan{})
		w.ddi(0)
		for range maxTries {
			require.OK(w.t, w.fetch(0, "2"))
		}
		require.OK(w.t, w.request(0, "2"))
		w.after(0, "downloaded the file 5 times without installing it")
	},
	"a late success is followed": func(w *world) {
		w.start("2", Plan{MaxFailures: "1", Soak: "0s"})
		action := w.ddi(0).Install.ID
		require.OK(w.t, w.fetch(0, "2"))
		w.after(2*time.Hour, "running 1 [failed:1")
		w.closes(0, w.ddi(0).Install.ID, "")
		w.after(0, "healthy:1")
		if got, err := w.Installed(w.t.Context(), w.device(0)); got.ID != action || got.Version != "2" {
			w.t.Errorf("installed: %v, %v", got, err)
		}
	},
	"a late success is sent back": func(w *world) {
		w.start("2", Plan{Fallback: "1"})
		w.ddi(0)
		require.OK(w.t, w.fetch(0, "2"))
		w.after(2*time.Hour, "halted")
		w.order(Control{Do: "back"})
		w.after(100*time.Hour, "rolled_back")
		w.closes(0, w.ddi(0).Install.ID, "")
		back := w.ddi(0).Install
		require.OK(w.t, w.fetch(0, back.Version))
		w.closes(0, back.ID, "")
		w.after(0, "rolled_back 1 [reverted:1 skipped:3]")
		w.shows(0, "reverted 1")
	},
	"a silent device that asks for the withdrawn file again is told to cancel": func(w *world) {
		w.start("2", Plan{})
		action := w.ddi(0).Install.ID
		require.OK(w.t, w.fetch(0, "2"))
		w.after(2*time.Hour, "halted")
		w.order(Control{Do: "back"})
		w.refused(w.fetch(0, "2"), "no rollout offers")
		if o := w.ddi(0); o.Cancel != action || o.Install.ID != 0 {
			w.t.Fatalf("got %+v", o)
		}
		require.OK(w.t, w.Cancelled(w.t.Context(), w.device(0), action))
		if o := w.ddi(0); o.Cancel != 0 {
			w.t.Errorf("got %+v", o)
		}
		w.after(0, "rolled_back 1 [skipped:4]")
	},
	"a device that waits for its reboot reports on that before it gets the next version": func(w *world) {
		w.start("2", Plan{Fallback: "1", Phases: "100%"})
		var owed [3]int64
		for i := range owed {
			owed[i] = w.ddi(i).Install.ID
			require.OK(w.t, w.fetch(i, "2"))
		}
		w.order(Control{Do: "cancel"})
		w.start("3", Plan{Phases: "100%"})
		for i, action := range owed {
			if got := w.ddi(i).Install; got.ID != action || got.Version != "2" {
				w.t.Fatalf("device %d is shown %+v", i, got)
			}
		}
		w.closes(0, owed[0], "")
		w.shows(0, "waiting 2")
		w.closes(1, owed[1], "Update Failed.")
		w.refused(w.fetch(2, "2"), "no rollout offers")
		for i := range owed {
			w.ddi(i)
		}
		w.after(0, "running 1 [updating:3 waiting:1]")
		w.refused(w.Report(w.t.Context(), Result{Device: w.device(0), Action: owed[0] + 1000}), "not asked")
	},
	"a short timeout leaves time for the poll after the soak": func(w *world) {
		w.start("2", Plan{Soak: "3s", Timeout: "10s"})
		w.installs(0, "1", "2", "")
		w.after(40*time.Second, "watching:1")
		w.polls(0, "2", "")
		w.after(0, "healthy:1")
	},
	"a device that has not consented takes no slot": func(w *world) {
		ctx := w.t.Context()
		w.start("2", Plan{Confirm: true})
		asked := w.ddi(0)
		if asked.Install.ID != 0 || asked.Confirm.Version != "2" {
			w.t.Fatalf("got %+v", asked)
		}
		w.refused(w.fetch(0, "2"), "no rollout offers")
		w.closes(0, asked.Confirm.ID, "")
		w.shows(0, "waiting")
		asked = w.ddi(0)
		require.OK(w.t, w.Confirm(ctx, w.device(0), asked.Confirm.ID, false, "in use"))
		w.shows(0, "waiting  declined the update: in use")
		w.refused(w.Confirm(ctx, w.device(1), asked.Confirm.ID, true, ""), "not asked")
		require.OK(w.t, w.Confirm(ctx, w.device(0), w.ddi(0).Confirm.ID, true, ""))
		if o := w.ddi(0); o.Install.ID != asked.Confirm.ID || o.Confirm.ID != 0 {
			w.t.Errorf("got %+v", o)
		}
	},
}

func TestAttempts(t *testing.T) {
	t.Parallel()
	play(t, attempts)
}
